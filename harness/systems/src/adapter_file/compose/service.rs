//! Translates one service of a compose file to its section: here its process, its start and its stop.

use images::HealthCheck;
use serde_json::{Map, Value, json};

use super::networks::links;
use super::translate::{Project, elements, entries, replicas, string_elements};

/// Defaults of Docker. All times are in seconds.
const HEALTH_INTERVAL: f64 = 30.0;
const HEALTH_TIMEOUT: f64 = 30.0;
const HEALTH_RETRIES: f64 = 3.0;
/// Limits of a time in an adapter file, and the least time for a start.
const SECONDS_MIN: f64 = 1.0;
const SECONDS_MAX: f64 = 600.0;
const START_SECONDS_MIN: f64 = 60.0;

pub(super) struct ServiceTranslation<'a, 'b> {
    pub(super) project: &'a mut Project<'b>,
    pub(super) name: &'b str,
    pub(super) service: &'b Value,
    pub(super) section: Map<String, Value>,
}

fn seconds(time: f64) -> String {
    format!("{}s", time.ceil().clamp(SECONDS_MIN, SECONDS_MAX))
}

fn without_nulls(object: &Value) -> Value {
    entries(object).map(|(key, value)| (key, value.clone())).collect()
}

impl<'a, 'b> ServiceTranslation<'a, 'b> {
    pub(super) fn translate_service(
        project: &'a mut Project<'b>,
        name: &'b str,
        service: &'b Value,
    ) -> Value {
        let mut own = ServiceTranslation { project, name, service, section: Map::new() };
        let nodes = replicas(service);
        if service["scale"].as_u64().is_some_and(|scale| scale != nodes) {
            own.refuse("scale", "it differs from `deploy.replicas`");
        }
        own.set("nodes", (nodes > 1).then_some(nodes));
        own.image();
        own.process();
        own.translate_network_names();
        own.translate_mounts();
        own.order();
        own.health();
        own.restart_policy();
        own.stop();
        own.translate_role();
        own.translate_privileges();
        own.section.into()
    }

    fn key(&self, below: &str) -> String {
        format!("services.{}.{below}", self.name)
    }

    pub(super) fn refuse(&mut self, below: &str, reason: &str) {
        let key = self.key(below);
        self.project.remarks.refuse(&key, reason);
    }

    pub(super) fn ignore(&mut self, below: &str, reason: &str) {
        self.note(below, &format!("is ignored: {reason}"));
    }

    fn note(&mut self, below: &str, predicate: &str) {
        let sentence = format!("{} {predicate}", self.key(below));
        self.project.remarks.note(&sentence);
    }

    /// Sets a field, unless the value is null.
    pub(super) fn set(&mut self, field: &str, value: impl Into<Value>) {
        let value = Some(value.into()).filter(|value| !value.is_null());
        self.section.extend(value.map(|value| (field.to_owned(), value)));
    }

    /// Sets a field, unless the value is null, false or empty.
    pub(super) fn set_filled(&mut self, field: &str, value: impl Into<Value>) {
        let empty = [json!(false), json!([]), json!({})];
        self.set(field, Some(value.into()).filter(|value| !empty.contains(value)));
    }

    /// Sets a field to the value of the compose file's `key`.
    pub(super) fn copy(&mut self, field: &str, key: &str) {
        self.set_filled(field, self.service[key].clone());
    }

    fn image(&mut self) {
        let name = self.name;
        let is_built = !self.service["build"].is_null();
        let of_build =
            || format!("{}-{name}", self.project.model["name"].as_str().unwrap_or_default());
        let named = self.service["image"].as_str().map(str::to_owned);
        let image = named.or_else(|| is_built.then(of_build));
        if image.is_none() {
            self.refuse("image", "it is missing, and so is `build`");
        }
        self.set("image", image);
        let verb = if is_built { "build" } else { "pull" };
        self.set("install", format!("docker compose {verb} {name}"));
    }

    fn process(&mut self) {
        let service = self.service;
        self.set("literal", true);
        if service["command"] == json!([]) && service["entrypoint"].is_null() {
            self.refuse("command", "an empty command is supported only together with `entrypoint`");
        }
        self.set("entrypoint", service["entrypoint"].clone());
        self.set("start", service["command"].clone());
        self.set_filled("env", without_nulls(&service["environment"]));
        let variables = service["environment"].as_object().into_iter().flatten();
        let unset = variables.filter(|(_, value)| value.is_null()).map(|(name, _)| name.as_str());
        self.set_filled("unset-env", Vec::from_iter(unset));
        self.copy("user", "user");
        self.copy("user-groups", "group_add");
        self.copy("read-only", "read_only");
        self.copy("working-folder", "working_dir");
        if service["tty"] == true {
            self.set("stdin", "terminal");
            self.note("tty", "the terminal applies to stdin only: stdout and stderr go to the log");
        } else if service["stdin_open"] == true {
            self.set("stdin", "open");
        }
        let hooks = elements(&service["post_start"]).map(|hook| {
            without_nulls(&json!({
                "run": hook["command"],
                "user": hook["user"],
                "working-folder": hook["working_dir"],
                "env": without_nulls(&hook["environment"]),
            }))
        });
        self.set_filled("post-start", Vec::from_iter(hooks));
    }

    fn order(&mut self) {
        let services = &self.project.model["services"];
        let linked = links(self.service).map(|(other, _)| (other, &Value::Null));
        let mut after = Map::new();
        for (other, dependency) in linked.chain(entries(&self.service["depends_on"])) {
            let condition = match dependency["condition"].as_str() {
                Some("service_healthy") => "ready",
                Some("service_completed_successfully") => "done",
                _ => "started",
            };
            let is_left_out = dependency["required"] == false && services[other].is_null();
            if !is_left_out && replicas(&services[other]) > 0 {
                after.insert(other.to_owned(), condition.into());
            }
        }
        self.set_filled("after", after);
    }

    fn health(&mut self) {
        let check = &self.service["healthcheck"];
        if check.is_null() {
            return;
        }
        let test = Vec::from_iter(string_elements(&check["test"]).map(str::to_owned));
        let command = HealthCheck::command(&test);
        if !test.is_empty() && command.is_none() {
            self.refuse("healthcheck.test", "a list begins with CMD, CMD-SHELL or NONE");
        }
        self.set("ready", if check["disable"] == true { Some(Vec::new()) } else { command });
        // As in Docker, 0 stands for the default.
        let given = |key: &str| check[key].as_f64().filter(|number| *number > 0.0);
        self.set("ready-timeout", given("timeout").map(seconds));
        let attempt = given("interval").unwrap_or(HEALTH_INTERVAL)
            + given("timeout").unwrap_or(HEALTH_TIMEOUT);
        let unhealthy = given("start_period").unwrap_or_default()
            + attempt * given("retries").unwrap_or(HEALTH_RETRIES);
        self.set("start-timeout", seconds(unhealthy.max(START_SECONDS_MIN)));
    }

    /// As in `docker compose up`, `deploy.restart_policy` comes before `restart`.
    fn restart_policy(&mut self) {
        let deployed = &self.service["deploy"]["restart_policy"];
        let (key, policy, limit) = if deployed.is_object() {
            let policy = deployed["condition"].as_str().unwrap_or("any");
            ("deploy.restart_policy", policy, deployed["max_attempts"].as_u64())
        } else {
            let plain = self.service["restart"].as_str().unwrap_or("no");
            let limit = plain.strip_prefix("on-failure:").and_then(|limit| limit.parse().ok());
            ("restart", if limit.is_some() { "on-failure" } else { plain }, limit)
        };
        match policy {
            "no" | "none" | "false" => return,
            "always" | "unless-stopped" | "any" => self.set("restarts", "always"),
            "on-failure" => self.set("restarts", "on-failure"),
            unknown => self.refuse(key, &format!("`{unknown}` is not supported")),
        }
        self.set("restart-limit", limit.filter(|limit| *limit > 0));
    }

    fn stop(&mut self) {
        self.copy("stop-signal", "stop_signal");
        let Some(time) = self.service["stop_grace_period"].as_f64() else { return };
        if !(SECONDS_MIN..=SECONDS_MAX).contains(&time) {
            self.note("stop_grace_period", &format!("counts as {}", seconds(time)));
        }
        self.set("stop-timeout", seconds(time));
    }
}
