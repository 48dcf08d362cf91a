//! Splits the texts of reads into the texts that were written and appended.

use rustc_hash::{FxHashMap, FxHashSet};
use smol_str::SmolStr;

/// The node of the initial text.
pub(super) const ROOT: u32 = 0;

/// The parent of a text that does not continue another one.
pub(super) const NONE: u32 = u32::MAX;

/// A text that the object had: that of the parent, and one more.
#[derive(Debug, Clone)]
pub(super) struct Node {
    pub(super) parent: u32,
    pub(super) text: SmolStr,
}

/// All texts that were read, as a tree.
#[derive(Debug, Clone)]
pub(super) struct Places {
    pub(super) nodes: Vec<Node>,
    children: FxHashMap<(u32, SmolStr), u32>,
    written: FxHashSet<SmolStr>,
    appended: FxHashSet<SmolStr>,
    lengths: Vec<usize>,
}

impl Places {
    /// Texts that were written and appended. None unless all are different and not empty.
    pub(super) fn new<'a>(
        initial: &str,
        written: impl Iterator<Item = &'a str>,
        appended: impl Iterator<Item = &'a str>,
    ) -> Option<Places> {
        let mut places = Places {
            nodes: vec![Node { parent: NONE, text: initial.into() }],
            children: FxHashMap::default(),
            written: FxHashSet::default(),
            appended: FxHashSet::default(),
            lengths: Vec::new(),
        };
        for text in written {
            if text.is_empty() || text == initial || !places.written.insert(text.into()) {
                return None;
            }
            places.lengths.push(text.len());
        }
        for text in appended {
            let fresh = !places.written.contains(text) && places.appended.insert(text.into());
            if text.is_empty() || !fresh {
                return None;
            }
            places.lengths.push(text.len());
        }
        places.lengths.sort_unstable();
        places.lengths.dedup();
        Some(places)
    }

    /// The node of a text that was read. None if it can be split in two ways.
    pub(super) fn place_text(&mut self, text: &str) -> Option<u32> {
        let mut ways = Vec::new();
        if let Some(rest) = text.strip_prefix(self.nodes[ROOT as usize].text.as_str()) {
            ways.push((ROOT, rest));
        }
        for &length in &self.lengths {
            if let Some((first, rest)) = text.split_at_checked(length)
                && self.written.contains(first)
            {
                ways.push((NONE, rest));
            }
        }
        let mut found = None;
        for (start, rest) in ways {
            match self.parts(rest) {
                Ok(Some(parts)) if found.is_none() => found = Some((start, rest, parts)),
                Ok(None) => {}
                Ok(Some(_)) | Err(Ambiguous) => return None,
            }
        }
        // A text that cannot be split was never written.
        let Some((start, rest, parts)) = found else { return Some(self.child(NONE, text)) };
        let start = match start {
            ROOT => ROOT,
            _ => self.child(NONE, &text[..text.len() - rest.len()]),
        };
        Some(parts.into_iter().fold(start, |node, part| self.child(node, part)))
    }

    /// The appended texts of which this text consists, if it does.
    fn parts<'a>(&self, mut rest: &'a str) -> Result<Option<Vec<&'a str>>, Ambiguous> {
        let mut parts = Vec::new();
        while !rest.is_empty() {
            let mut firsts = self.lengths.iter().filter_map(|&length| {
                rest.split_at_checked(length).filter(|(first, _)| self.appended.contains(*first))
            });
            let Some((first, after)) = firsts.next() else { return Ok(None) };
            if firsts.next().is_some() {
                return Err(Ambiguous);
            }
            parts.push(first);
            rest = after;
        }
        Ok(Some(parts))
    }

    /// The node for `text` directly after `parent`, created if necessary.
    pub(super) fn child(&mut self, parent: u32, text: &str) -> u32 {
        let fresh = self.nodes.len() as u32;
        let nodes = &mut self.nodes;
        *self.children.entry((parent, text.into())).or_insert_with(|| {
            nodes.push(Node { parent, text: text.into() });
            fresh
        })
    }

    /// For each appended text that was read, its first node.
    pub(super) fn first_nodes_by_text(&self) -> FxHashMap<SmolStr, u32> {
        let mut seen = FxHashMap::default();
        for (node, it) in self.nodes.iter().enumerate().skip(1) {
            if it.parent != NONE {
                seen.entry(it.text.clone()).or_insert(node as u32);
            }
        }
        seen
    }

    /// Whether a text was written instead of appended.
    pub(super) fn is_written(&self, text: &str) -> bool {
        self.written.contains(text)
    }

    /// The whole text of a node.
    pub(super) fn text(&self, node: u32) -> String {
        let mut parts = Vec::new();
        let mut next = node;
        while next != NONE {
            let node = &self.nodes[next as usize];
            parts.push(node.text.as_str());
            next = node.parent;
        }
        parts.reverse();
        parts.concat()
    }
}

/// A text can be split in several ways.
struct Ambiguous;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_are_taken_apart() {
        let written = ["w1", "w2"];
        let appended = ["a", "bb", "c"];
        let mut places = Places::new("", written.into_iter(), appended.into_iter()).unwrap();
        assert_eq!(places.place_text(""), Some(ROOT));
        let abb = places.place_text("abb").unwrap();
        let after_write = places.place_text("w1c").unwrap();
        assert_eq!(places.text(abb), "abb");
        assert_eq!(places.text(after_write), "w1c");
        assert_eq!(places.place_text("abb"), Some(abb));
        let foreign = places.place_text("axx").unwrap();
        assert_eq!(places.nodes[foreign as usize].parent, NONE);
        assert_eq!(places.first_nodes_by_text()["bb"], abb);
        // The apparent prefix does not lead to a complete split.
        assert_eq!(places.place_text("ca"), places.place_text("ca"));
        assert_eq!(
            places.place_text("bbxx").map(|node| places.text(node)),
            Some("bbxx".to_owned())
        );
        assert_eq!(places.first_nodes_by_text()["bb"], abb);
    }

    #[test]
    fn what_has_two_readings_is_not_placed() {
        let none = [].into_iter();
        assert!(Places::new("", none.clone(), ["a", "a"].into_iter()).is_none());
        assert!(Places::new("", ["a"].into_iter(), ["a"].into_iter()).is_none());
        let mut places = Places::new("", none, ["a", "aa"].into_iter()).unwrap();
        assert_eq!(places.place_text("aa"), None);
    }
}
