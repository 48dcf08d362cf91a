//! Judges a history without an end, and reports each violation once.

use std::sync::Arc;

use history::{Event, Value};

use super::collections::Collections;
use super::objects::Objects;
use super::windows::Windows;
use super::{Online, Violation};
use crate::model::Initial;
use crate::transitions::{Transitions, known};
use crate::{CheckOptions, checker};

/// A judge for a stream of events, whose memory does not grow with the number of events.
pub struct Watcher(Judge);

enum Judge {
    Registers(Box<Online>),
    Objects(Box<Objects>),
    Collections(Box<Collections>),
    Windows(Box<Windows>),
}

/// The way in which a property is judged, for the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Watched {
    /// Event by event; after a violation the key is judged again.
    Registers,
    /// Event by event; after a violation the key is not judged any more.
    Objects,
    /// The latest operations together.
    Windows,
}

impl Watcher {
    /// A judge for this property of this model, or for its default. None if it needs the whole
    /// history.
    pub fn new(model: &str, property: Option<&str>, options: &CheckOptions) -> Option<Watcher> {
        let info = checker(model, property)?;
        let initial = match &options.initial {
            Some(Initial::Value(value)) => value.clone(),
            _ => Value::Null,
        };
        if info.property != "linearizable" {
            let windows = Windows::new(info, options.clone())?;
            return Some(Watcher(Judge::Windows(Box::new(windows))));
        }
        if Online::of(model, info.property).is_some() {
            return Some(Watcher(Judge::Registers(Box::new(Online::endless(initial)))));
        }
        if let Some(collections) = Collections::new(model, info, options) {
            return Some(Watcher(Judge::Collections(Box::new(collections))));
        }
        let transitions: Arc<dyn Transitions> = Arc::new(known(model)?);
        Some(Watcher::with_transitions(&transitions, initial))
    }

    /// A judge for linearizable objects with this specification.
    pub fn with_transitions(transitions: &Arc<dyn Transitions>, initial: Value) -> Watcher {
        Watcher(Judge::Objects(Box::new(Objects::new(transitions, initial))))
    }

    /// The way in which this judge works.
    pub fn watched(&self) -> Watched {
        match self.0 {
            Judge::Registers(_) => Watched::Registers,
            Judge::Objects(_) | Judge::Collections(_) => Watched::Objects,
            Judge::Windows(_) => Watched::Windows,
        }
    }

    /// Takes the next event. Returns the violations that are proved now.
    pub fn push(&mut self, event: &Event) -> Vec<Violation> {
        match &mut self.0 {
            Judge::Registers(online) => online.push(event).into_iter().collect(),
            Judge::Objects(objects) => objects.push(event).into_iter().collect(),
            Judge::Collections(collections) => {
                collections.push(event);
                Vec::new()
            }
            Judge::Windows(windows) => windows.push(event),
        }
    }

    /// Looks for violations that `push` finds only later. To be called a few times a second.
    pub fn probe(&mut self) -> Vec<Violation> {
        match &mut self.0 {
            Judge::Registers(_) => Vec::new(),
            Judge::Objects(objects) => objects.probe(),
            Judge::Collections(collections) => collections.probe(),
            Judge::Windows(windows) => windows.probe(),
        }
    }

    /// Number of stored operations, values and transitions.
    pub fn held(&self) -> usize {
        match &self.0 {
            Judge::Registers(online) => online.held(),
            Judge::Objects(objects) => objects.held(),
            Judge::Collections(collections) => collections.held(),
            Judge::Windows(windows) => windows.held(),
        }
    }

    /// The reasons why something could not be judged, other than violations.
    pub fn obstacles(&self) -> Vec<String> {
        match &self.0 {
            Judge::Registers(online) => online.obstacle.iter().cloned().collect(),
            Judge::Objects(objects) => objects.obstacles(),
            Judge::Collections(collections) => {
                collections.obstacle().into_iter().cloned().collect()
            }
            Judge::Windows(windows) => windows.obstacle.iter().cloned().collect(),
        }
    }
}
