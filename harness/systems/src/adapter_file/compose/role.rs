//! Translates what a compose file says about the role of a service: whether it may end, its peers, and the faults from
//! which it is exempt. Pure.

use serde_json::Value;

use super::MAY_FINISH;
use super::forms::{parse_bool, says_nothing};
use super::service::ServiceTranslation;

const LOAD: &str = "breakwater.load";
const GROUP: &str = "breakwater.group";
/// The label and the annotation with which set-ups for Antithesis exempt a service from faults.
const SPARING: [&str; 2] = ["com.antithesis.exclude_from_faults", "com.antithesis.exclude.faults"];

/// The name that `etcd1`, `etcd-2` and `etcd_3` share.
fn stem(name: &str) -> &str {
    name.trim_end_matches(|letter: char| letter.is_ascii_digit()).trim_end_matches(['-', '_'])
}

impl ServiceTranslation<'_, '_> {
    /// Translates the service's role. Must be called after the health check and the restart policy are translated.
    pub(super) fn translate_role(&mut self) {
        self.group();
        self.end();
        self.labels();
    }

    fn group(&mut self) {
        let own = stem(self.name);
        let has_sibling = self.project.services().any(|(name, other)| {
            name != self.name && stem(name) == own && other["image"] == self.service["image"]
        });
        self.set("group", (has_sibling && !own.is_empty()).then_some(own));
    }

    fn is_awaited(&self, condition: &str) -> bool {
        let mut all = self.project.services();
        all.any(|(_, other)| other["depends_on"][self.name]["condition"] == condition)
    }

    fn always_restarts(&self) -> bool {
        self.section.get("restarts").is_some_and(|policy| policy == "always")
    }

    fn end(&mut self) {
        let service = self.service;
        if self.is_awaited("service_completed_successfully") {
            return self.set("job", true);
        }
        let must_be_healthy = self.is_awaited("service_healthy")
            || service["healthcheck"].is_object()
                && !self.section.get("ready").is_some_and(says_nothing);
        let may_finish: Value = if self.always_restarts() {
            false.into()
        } else if service["deploy"]["mode"].as_str().is_some_and(|mode| mode.ends_with("-job")) {
            true.into()
        } else if must_be_healthy {
            false.into()
        } else if says_nothing(&service["ports"]) && says_nothing(&service["expose"]) {
            "if-unused".into()
        } else {
            "unknown".into()
        };
        self.set("may-finish", may_finish);
    }

    fn labels(&mut self) {
        let service = self.service;
        let places = [&service["deploy"]["labels"], &service["labels"], &service["annotations"]];
        let mut spared = Vec::new();
        for (label, value) in places.into_iter().filter_map(Value::as_object).flatten() {
            let key = format!("labels.{label}");
            match (label.as_str(), parse_bool(value)) {
                (MAY_FINISH, Some(false)) if self.section.contains_key("job") => {
                    self.refuse(&key, "another service waits for it to finish");
                }
                (MAY_FINISH, Some(may)) => self.set("may-finish", may && !self.always_restarts()),
                (LOAD, Some(is_load)) => self.set("load", is_load),
                (MAY_FINISH | LOAD, None) => self.refuse(&key, "expected true or false"),
                (GROUP, _) => self.set("group", value.as_str().unwrap_or_default()),
                (label, _) if SPARING.contains(&label) => {
                    spared.extend(value.as_str().unwrap_or_default().split(',').map(str::trim));
                }
                (label, _) if label.starts_with("breakwater.") => {
                    self.refuse(&key, &format!("expected {MAY_FINISH}, {LOAD} or {GROUP}"));
                }
                _ => {}
            }
        }
        spared.retain(|word| !word.is_empty());
        // Antithesis has no faults of disks, and none of one container's clock.
        if !spared.is_empty() && !spared.contains(&"all") {
            spared.extend(["disk", "clock"]);
        }
        self.set_filled("spare", spared);
    }
}
