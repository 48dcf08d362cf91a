//! Finds the services that have ended with status 0, and may have been meant to stay up.
//!
//! A step of the set-up ends like a server that gives up. If the adapter file does not tell them apart, an
//! end is harmless only if no fault can have caused it, and nothing that still runs has used the service.

use std::collections::BTreeMap;

use images::LiveCommand;
use platform::NodeId;

use super::live;
use crate::Adapter;
use crate::adapter_file::compose::MAY_FINISH;
use crate::adapter_file::sections::MayFinish;
use crate::adapter_file::services::ServiceSection;

impl Adapter {
    /// A sentence for each service that has exited with 0 and may have been meant to stay up. `finished` has the nodes
    /// that have exited with 0, each with whether a fault had begun by then. The other nodes must still run.
    pub async fn doubtful_ends(&self, finished: &BTreeMap<NodeId, bool>) -> Vec<String> {
        let mut sentences = Vec::new();
        for service in self.declared_services() {
            let ends = Vec::from_iter(service.nodes().filter_map(|node| finished.get(&node)));
            let circumstance = match service.section.may_finish {
                _ if ends.is_empty() || service.section.job => None,
                None | Some(MayFinish::Yes | MayFinish::No) => None,
                Some(MayFinish::Unknown) => Some(String::new()),
                _ if ends.contains(&&true) => Some(" after a fault had begun".to_owned()),
                _ => self.use_of(service, finished).await.map(|used| format!(" although {used}")),
            };
            let Some(circumstance) = circumstance else { continue };
            let line = match self.translation() {
                Some(_) => format!("give it the label `{MAY_FINISH}: true`"),
                None => "give it `may-finish = true`".to_owned(),
            };
            sentences.push(format!(
                "{} ended with status 0{circumstance}, and the adapter file does not say whether \
                 it may: {line}, or `false` if it must stay up",
                service.name
            ));
        }
        sentences
    }

    async fn use_of(
        &self,
        ended: &ServiceSection,
        finished: &BTreeMap<NodeId, bool>,
    ) -> Option<String> {
        if !ended.section.addresses.is_empty() {
            return Some("it has a fixed address".to_owned());
        }
        let addresses = self.addresses_of(ended);
        let is_own = |line: &str| addresses.values().any(|own| line.parse() == Ok(own.ip()));
        for other in self.declared_services() {
            let ServiceSection { name, section, .. } = other;
            for node in other.nodes().filter(|node| !finished.contains_key(node)) {
                if section.after.contains_key(&ended.name) {
                    return Some(format!("{name} depends on it"));
                }
                if *name == ended.name
                    || section.group.is_some() && section.group == ended.section.group
                {
                    return Some(format!("its peer {node} has not"));
                }
                match live::ask_agent(node, &LiveCommand::resolved_addresses()).await {
                    Some(lines) if lines.lines().any(is_own) => {
                        return Some(format!("{name} has looked up its name"));
                    }
                    // A worker may be between two starts.
                    _ if section.image.is_some() && section.name_server != Some(false) => {}
                    _ => return Some(format!("{name} may have used it")),
                }
            }
        }
        None
    }
}
