//! Translates one service of a compose file to its section. Pure.

use std::path::Path;
use std::time::Duration;

use images::HealthCheck;
use serde_json::{Map, Value, json};

use super::privileges;
use super::translate::{Project, elements, entries};
use crate::description::service_check::NAME_MAX;

/// The keys that are translated.
const TRANSLATED: [&str; 34] = [
    "image",
    "build",
    "entrypoint",
    "command",
    "environment",
    "user",
    "working_dir",
    "tmpfs",
    "container_name",
    "hostname",
    "networks",
    "links",
    "volumes",
    "configs",
    "secrets",
    "depends_on",
    "healthcheck",
    "restart",
    "post_start",
    "stop_signal",
    "stop_grace_period",
    "labels",
    "annotations",
    "deploy",
    "scale",
    "init",
    "profiles",
    "cap_add",
    "cap_drop",
    "security_opt",
    "sysctls",
    "extra_hosts",
    "read_only",
    "group_add",
];
/// Those that concern only the way in from outside, the engine, or limits of resources.
const IGNORED: [&str; 17] = [
    "ports",
    "expose",
    "platform",
    "pull_policy",
    "ulimits",
    "tty",
    "stdin_open",
    "attach",
    "logging",
    "develop",
    "shm_size",
    "mem_limit",
    "mem_reservation",
    "memswap_limit",
    "cpus",
    "cpu_shares",
    "pids_limit",
];
/// The label and the annotation with which set-ups for Antithesis spare a service.
const SPARING: [&str; 2] = ["com.antithesis.exclude_from_faults", "com.antithesis.exclude.faults"];
/// Defaults of Docker.
const HEALTH_INTERVAL: Duration = Duration::from_secs(30);
const HEALTH_TIMEOUT: Duration = Duration::from_secs(30);
const HEALTH_RETRIES: u64 = 3;
/// Limits of a time in a description, and the least time for a start, in seconds.
const SECONDS_MAX: u64 = 600;
const START_SECONDS_MIN: u64 = 60;

pub(super) struct ServiceTranslation<'a, 'b> {
    project: &'a mut Project<'b>,
    name: &'a str,
    service: &'a Value,
    section: Map<String, Value>,
}

/// A text as its container gets it. The model has each `$` twice, so that it can be read again.
fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.replace("$$", "$")),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}

fn seconds(time: Duration) -> String {
    format!("{}s", (time.as_secs_f64().ceil() as u64).clamp(1, SECONDS_MAX))
}

/// The name that `etcd1`, `etcd-2` and `etcd_3` share.
fn stem(name: &str) -> &str {
    name.trim_end_matches(|letter: char| letter.is_ascii_digit()).trim_end_matches(['-', '_'])
}

impl<'a, 'b> ServiceTranslation<'a, 'b> {
    /// The section; none for a service without containers.
    pub(super) fn make(
        project: &'a mut Project<'b>,
        name: &'a str,
        service: &'a Value,
    ) -> Option<Value> {
        let mut own = ServiceTranslation { project, name, service, section: Map::new() };
        own.project.allow_only(&own.key(""), service, &[&TRANSLATED[..], &IGNORED].concat());
        own.project.allow_only(
            &own.key("deploy."),
            &service["deploy"],
            &["replicas", "resources", "labels", "placement", "mode", "restart_policy"],
        );
        let nodes =
            service["deploy"]["replicas"].as_u64().or(service["scale"].as_u64()).unwrap_or(1);
        own.set("nodes", (nodes > 1).then_some(nodes));
        own.image();
        own.process();
        own.names();
        own.mounts();
        own.order();
        own.health();
        own.restart_policy();
        own.lifecycle();
        privileges::check(own.project, &format!("services.{name}."), service);
        (nodes > 0).then_some(Value::Object(own.section))
    }

    fn key(&self, below: &str) -> String {
        format!("services.{}.{below}", self.name)
    }

    fn refuse(&mut self, below: &str, reason: &str) {
        self.project.refuse(&self.key(below), reason);
    }

    fn set(&mut self, field: &str, value: Option<impl Into<Value>>) {
        self.section.extend(value.map(|value| (field.to_owned(), value.into())));
    }

    fn set_list(&mut self, field: &str, list: Vec<impl Into<Value>>) {
        self.set(field, (!list.is_empty()).then_some(list));
    }

    /// Refuses the short forms of a file that `docker compose config` has not written.
    fn expect(&mut self, below: &str, is_long_form: bool) {
        if !is_long_form {
            self.refuse(
                below,
                "this is not the form that `docker compose config --format json` prints",
            );
        }
    }

    fn words(&mut self, below: &str, list: &Value) -> Option<Vec<String>> {
        self.expect(below, list.is_null() || list.is_array());
        list.is_array().then(|| elements(list).filter_map(text).collect())
    }

    fn variables(&mut self, below: &str, object: &Value) -> Option<Map<String, Value>> {
        self.expect(below, object.is_null() || object.is_object());
        let all = object.as_object()?.iter();
        Some(all.filter_map(|(name, value)| Some((name.clone(), text(value)?.into()))).collect())
    }

    fn time(&mut self, below: &str, value: &Value) -> Option<Duration> {
        let time = value.as_str().and_then(|text| humantime::parse_duration(text).ok());
        self.expect(below, value.is_null() || time.is_some());
        time.filter(|time| !time.is_zero())
    }

    fn image(&mut self) {
        let name = self.name;
        let is_built = !self.service["build"].is_null();
        let of_build =
            || format!("{}-{name}", self.project.model["name"].as_str().unwrap_or_default());
        let image = text(&self.service["image"]).or_else(|| is_built.then(of_build));
        if image.is_none() {
            self.refuse("image", "it is missing, and so is `build`");
        }
        self.set("image", image);
        self.set(
            "install",
            Some(format!("docker compose {} {name}", if is_built { "build" } else { "pull" })),
        );
    }

    fn process(&mut self) {
        let service = self.service;
        self.set("literal", Some(true));
        let entrypoint = self.words("entrypoint", &service["entrypoint"]);
        let command = self.words("command", &service["command"]);
        if command.as_ref().is_some_and(Vec::is_empty) && entrypoint.is_none() {
            self.refuse("command", "an empty one is supported only beside `entrypoint`");
        }
        self.set("entrypoint", entrypoint);
        self.set("start", command);
        let variables = self.variables("environment", &service["environment"]);
        self.set("env", variables.filter(|variables| !variables.is_empty()));
        self.set("user", text(&service["user"]));
        self.set_list("user-groups", elements(&service["group_add"]).filter_map(text).collect());
        self.set("read-only", (service["read_only"] == true).then_some(true));
        self.set("working-folder", text(&service["working_dir"]));
        let mut hooks = Vec::new();
        for hook in elements(&service["post_start"]) {
            self.project.allow_only(
                &self.key("post_start."),
                hook,
                &["command", "user", "working_dir", "environment"],
            );
            let mut fields = json!({
                "run": self.words("post_start.command", &hook["command"]),
                "user": text(&hook["user"]),
                "working-folder": text(&hook["working_dir"]),
                "env": self.variables("post_start.environment", &hook["environment"]),
            });
            fields
                .as_object_mut()
                .into_iter()
                .for_each(|fields| fields.retain(|_, value| !value.is_null()));
            hooks.push(fields);
        }
        self.set_list("post-start", hooks);
    }

    fn names(&mut self) {
        let service = self.service;
        let all = || entries(&self.project.model["services"]);
        let mut names = Vec::from_iter(text(&service["container_name"]));
        let links = all()
            .flat_map(|(_, other)| elements(&other["links"]))
            .filter_map(|link| link.as_str()?.split_once(':'));
        names.extend(
            links.filter(|(target, _)| *target == self.name).map(|(_, alias)| alias.to_owned()),
        );
        let is_sibling = |(name, other): (&str, &Value)| {
            name != self.name && stem(name) == stem(self.name) && other["image"] == service["image"]
        };
        let group = (all().any(is_sibling) && !stem(self.name).is_empty()).then(|| stem(self.name));
        self.set("group", group);
        self.expect("networks", !service["networks"].is_array());
        let mut addresses = Vec::new();
        for (network, own) in entries(&service["networks"]) {
            self.project.allow_only(
                &self.key(&format!("networks.{network}.")),
                own,
                &["aliases", "ipv4_address", "priority"],
            );
            names.extend(elements(&own["aliases"]).filter_map(text));
            let domain = self.project.model["networks"][network]["name"].as_str();
            names.extend(
                domain
                    .map(|domain| format!("{}.{domain}", self.name))
                    .filter(|name| name.len() <= NAME_MAX),
            );
            addresses.extend(text(&own["ipv4_address"]));
        }
        names.retain(|name| name != self.name);
        self.set_list("names", names);
        self.set_list("addresses", addresses);
        self.set("host-name", text(&service["hostname"]));

        let listed = elements(&service["extra_hosts"]).filter_map(text);
        let listed = listed
            .map(|entry| if entry.contains('=') { entry } else { entry.replacen(':', "=", 1) });
        let mapped = entries(&service["extra_hosts"]).flat_map(|(name, addresses)| {
            elements(addresses)
                .chain([addresses])
                .filter_map(text)
                .map(move |address| format!("{name}={address}"))
        });
        self.set_list(
            "extra-hosts",
            listed.chain(mapped).map(|entry| entry.replace(['[', ']'], "")).collect(),
        );
    }

    /// The path of a source, relative to the description if it lies below that.
    fn source(&self, path: &str) -> String {
        // A sealed world moves the folder of the file, which would take it out of a bind above it.
        let below = Path::new(path)
            .strip_prefix(self.project.here)
            .ok()
            .filter(|_| !self.project.mounts_parent);
        below.map_or_else(|| path.to_owned(), |below| format!("./{}", below.display()))
    }

    fn mounts(&mut self) {
        let service = self.service;
        let mut mounts = Vec::new();
        for mount in elements(&service["volumes"]) {
            let known =
                ["type", "source", "target", "read_only", "bind", "volume", "tmpfs", "consistency"];
            self.project.allow_only(&self.key("volumes."), mount, &known);
            self.project.allow_only(&self.key("volumes.volume."), &mount["volume"], &["nocopy"]);
            let mut fields = json!({ "path": text(&mount["target"]).unwrap_or_default() });
            match (mount["type"].as_str(), text(&mount["source"])) {
                (Some("bind"), Some(source))
                    if source.ends_with(".sock") || source.starts_with("/dev/") =>
                {
                    self.refuse("volumes", &format!("{source} is a socket or a device of the machine, which no container gets"));
                }
                (Some("bind"), Some(source)) => fields["copy"] = self.source(&source).into(),
                (Some("volume"), Some(source)) => fields["volume"] = source.into(),
                (Some("volume"), None) => {}
                (Some("tmpfs"), _) => fields["memory"] = true.into(),
                (Some(other), _) => {
                    self.refuse("volumes.type", &format!("`{other}` is not supported"))
                }
                (None, _) => self.expect("volumes", false),
            }
            for (field, flag) in
                [("read-only", &mount["read_only"]), ("empty", &mount["volume"]["nocopy"])]
            {
                if flag == true {
                    fields[field] = true.into();
                }
            }
            mounts.push(fields);
        }
        let in_memory = self.words("tmpfs", &service["tmpfs"]).unwrap_or_default();
        mounts.extend(
            in_memory
                .iter()
                .map(|entry| json!({ "path": entry.split(':').next(), "memory": true })),
        );
        for (kind, folder) in [("configs", "/"), ("secrets", "/run/secrets")] {
            for used in elements(&service[kind]) {
                let name = used["source"].as_str().unwrap_or_default();
                let path = Path::new(folder).join(used["target"].as_str().unwrap_or(name));
                match self.project.model[kind][name]["file"].as_str() {
                    Some(file) => mounts.push(
                        json!({ "path": path, "copy": self.source(file), "read-only": true }),
                    ),
                    None => self.refuse(kind, "only those from a `file` are supported"),
                }
            }
        }
        self.set_list("mounts", mounts);
    }

    fn order(&mut self) {
        let service = self.service;
        let services = &self.project.model["services"];
        self.expect("depends_on", !service["depends_on"].is_array());
        let mut after = Map::new();
        for (other, dependency) in entries(&service["depends_on"]) {
            let condition = match dependency["condition"].as_str() {
                None | Some("service_started") => "started",
                Some("service_healthy") => "ready",
                Some("service_completed_successfully") => "done",
                Some(unknown) => {
                    return self.refuse("depends_on", &format!("`{unknown}` is not supported"));
                }
            };
            if dependency["required"] != false || services[other].is_object() {
                after.insert(other.to_owned(), condition.into());
            }
        }
        self.set("after", (!after.is_empty()).then_some(after));
        let is_job = entries(services).any(|(_, other)| {
            other["depends_on"][self.name]["condition"] == "service_completed_successfully"
        });
        self.set("job", is_job.then_some(true));
        // Nothing says that it is a server, so it may be a step of the set-up, or the load.
        let is_server =
            ["healthcheck", "ports", "expose"].iter().any(|key| !service[key].is_null())
                || self.section.contains_key("group");
        self.set("may-finish", (!is_job && !is_server).then_some(true));
    }

    fn health(&mut self) {
        let check = &self.service["healthcheck"];
        if check.is_null() {
            return;
        }
        let known =
            ["test", "disable", "interval", "timeout", "retries", "start_period", "start_interval"];
        self.project.allow_only(&self.key("healthcheck."), check, &known);
        let test = self.words("healthcheck.test", &check["test"]).filter(|test| !test.is_empty());
        let command = test.as_deref().and_then(HealthCheck::command);
        self.expect("healthcheck.test", test.is_none() || command.is_some());
        self.set("ready", if check["disable"] == true { Some(Vec::new()) } else { command });
        let timeout = self.time("healthcheck.timeout", &check["timeout"]);
        self.set("ready-timeout", timeout.map(seconds));
        let interval =
            self.time("healthcheck.interval", &check["interval"]).unwrap_or(HEALTH_INTERVAL);
        let start =
            self.time("healthcheck.start_period", &check["start_period"]).unwrap_or_default();
        let retries = check["retries"].as_u64().unwrap_or(HEALTH_RETRIES).min(SECONDS_MAX) as u32;
        let unhealthy = start.saturating_add(
            interval.saturating_add(timeout.unwrap_or(HEALTH_TIMEOUT)).saturating_mul(retries),
        );
        self.set(
            "start-timeout",
            Some(seconds(unhealthy.max(Duration::from_secs(START_SECONDS_MIN)))),
        );
    }

    /// As in `docker compose up`, `deploy.restart_policy` comes before `restart`.
    fn restart_policy(&mut self) {
        let deployed = &self.service["deploy"]["restart_policy"];
        let prefix = self.key("deploy.restart_policy.");
        self.project.allow_only(
            &prefix,
            deployed,
            &["condition", "max_attempts", "delay", "window"],
        );
        for key in ["delay", "window"].into_iter().filter(|key| !deployed[key].is_null()) {
            self.project.ignore(&format!("{prefix}{key}"), "only Docker Swarm uses it");
        }
        let plain = self.service["restart"].as_str().unwrap_or("no");
        let (policy, limit) = plain.split_once(':').unwrap_or((plain, ""));
        let policy = if deployed.is_object() {
            deployed["condition"].as_str().unwrap_or("any")
        } else {
            policy
        };
        let limit = if deployed.is_object() {
            deployed["max_attempts"].as_u64()
        } else {
            limit.parse().ok()
        };
        match policy {
            "no" | "none" => return,
            "always" | "unless-stopped" | "any" => {
                self.section.remove("may-finish");
                self.set("restarts", Some("always"));
            }
            "on-failure" => self.set("restarts", Some("on-failure")),
            unknown => self.refuse("restart", &format!("`{unknown}` is not supported")),
        }
        self.set("restart-limit", limit.filter(|limit| *limit > 0));
    }

    fn lifecycle(&mut self) {
        let service = self.service;
        self.set("stop-signal", text(&service["stop_signal"]));
        let timeout = self.time("stop_grace_period", &service["stop_grace_period"]);
        self.set("stop-timeout", timeout.map(seconds));
        let marks = ["labels", "annotations"]
            .into_iter()
            .flat_map(|kind| SPARING.map(|mark| &service[kind][mark]));
        let spared =
            marks.filter_map(Value::as_str).flat_map(|list| list.split(',')).map(str::trim);
        let mut spared: Vec<&str> = spared.filter(|word| !word.is_empty()).collect();
        // Antithesis has no faults of disks, and none of one container's clock.
        if !spared.is_empty() && !spared.contains(&"all") {
            spared.extend(["disk", "clock"]);
        }
        self.set_list("spare", spared);
    }
}
