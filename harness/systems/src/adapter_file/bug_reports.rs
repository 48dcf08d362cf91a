//! The parts of an adapter file that only bug reports use: `[[known]]` and `[requests]`.

use super::Adapter;
use super::mistake::Mistake;
use crate::installed;

impl Adapter {
    /// The sentences of `[requests]` about these workloads, after the one for `all`.
    pub fn requests<'a>(&self, workloads: impl Iterator<Item = &'a str>) -> Vec<String> {
        let about = |name: &str| {
            let mut all = self.requests.iter();
            let (_, text) = all.find(|(names, _)| names.split(' ').any(|it| it == name))?;
            Some(if name == "all" { text.clone() } else { format!("{name}: {text}") })
        };
        let mut all = Vec::from_iter(["all"].into_iter().chain(workloads).filter_map(about));
        if all.is_empty() && !self.client.run.is_empty() {
            all.push("A client program turns each operation into requests of the system. Attach that program to this report, or describe the requests in the adapter file's `[requests]`.".to_owned());
        }
        all
    }

    /// The `[[known]]` bugs that are not `fixed` in the installed version.
    pub fn known_bugs(&self) -> Vec<&toml::Table> {
        let is_open = |bug: &&toml::Table| match bug.get("fixed").and_then(toml::Value::as_str) {
            Some(fixed) => self.version().is_ok_and(|own| installed::is_older(&own, fixed)),
            None => true,
        };
        self.known.iter().filter(is_open).collect()
    }

    pub(super) fn check_bug_reports(&self) -> Result<(), Mistake> {
        let mut fixes = self.known.iter().filter_map(|bug| bug.get("fixed")?.as_str());
        if let Some(fixed) = fixes.find(|it| !it.starts_with(|sign: char| sign.is_ascii_digit())) {
            return Err(Mistake::new(
                "known.fixed",
                format!("{fixed:?} is no version, such as 3.5.16"),
            ));
        }
        let is_known = |name: &&str| {
            *name == "all"
                || workloads::registry::workload(name).is_some()
                || self.own_workloads.contains_key(*name)
        };
        match self.requests.keys().flat_map(|names| names.split(' ')).find(|name| !is_known(name)) {
            Some(name) => Err(Mistake::new("requests", format!("there is no workload {name:?}"))),
            None => Ok(()),
        }
    }
}
