//! The keys of a service that concern its rights and the kernel. None gives a container any right: a key that
//! would is ignored with a note where that changes no result, and refused otherwise. Pure.

use images::Container;
use serde_json::{Map, json};

use super::service::ServiceTranslation;
use super::translate::{entries, string_elements};

/// The capabilities that only create devices, lift limits or allow debuggers.
const HARMLESS_CAPABILITIES: [&str; 5] =
    ["IPC_LOCK", "MKNOD", "SYS_NICE", "SYS_PTRACE", "SYS_RESOURCE"];
/// Parts of the names of settings that size queues and buffers, or that hold in every container anyway.
const HARMLESS_SETTINGS: [&str; 16] = [
    "net.core.",
    "backlog",
    "tcp_rmem",
    "tcp_wmem",
    "ip_local_port_range",
    "ip_unprivileged_port_start",
    "disable_ipv6",
    "tcp_tw_",
    "tcp_max_tw_buckets",
    "tcp_syncookies",
    "tcp_fin_timeout",
    "ping_group_range",
    "kernel.shm",
    "kernel.msg",
    "kernel.sem",
    "fs.mqueue.",
];

impl ServiceTranslation<'_, '_> {
    pub(super) fn translate_privileges(&mut self) {
        self.capabilities();
        self.ulimits();
        for option in string_elements(&self.service["security_opt"]) {
            match option.split_once([':', '=']).unwrap_or((option, "")) {
                ("no-new-privileges" | "label", _)
                | ("seccomp" | "apparmor", "unconfined" | "builtin" | "docker-default") => self
                    .ignore(
                        "security_opt",
                        "a container has no security profile and no set-user-ID programs",
                    ),
                _ => self.refuse("security_opt", &format!("`{option}` is not supported")),
            }
        }
        for name in self.service["sysctls"].as_object().into_iter().flat_map(Map::keys) {
            let key = format!("sysctls.{name}");
            match HARMLESS_SETTINGS.iter().any(|part| name.contains(part)) {
                true => self.ignore(&key, "the container gets the kernel's default"),
                false => self.refuse(
                    &key,
                    "this kernel parameter cannot be set, and results could differ without it",
                ),
            }
        }
    }

    fn capabilities(&mut self) {
        let plain = |name: &str| name.to_uppercase().trim_start_matches("CAP_").to_owned();
        let [added, dropped] = ["cap_add", "cap_drop"]
            .map(|key| Vec::from_iter(string_elements(&self.service[key]).map(plain)));
        for name in added.iter().filter(|name| Container::capabilities().all(|own| own != *name)) {
            match HARMLESS_CAPABILITIES.contains(&name.as_str()) {
                true => self.ignore("cap_add", &format!("no container gets {name}")),
                false => self.refuse(
                    "cap_add",
                    &format!(
                        "{name} would give the container rights over the machine or the faults"
                    ),
                ),
            }
        }
        let is_dropped = |own: &&str| {
            dropped.iter().any(|name| name == own || name == "ALL")
                && added.iter().all(|name| name != own)
        };
        let dropped = Vec::from_iter(Container::capabilities().filter(is_dropped));
        self.set_filled("drop-capabilities", dropped);
    }

    fn ulimits(&mut self) {
        let mut limits = Map::new();
        for (name, limit) in entries(&self.service["ulimits"]) {
            if name == "nproc" {
                self.ignore(
                    "ulimits.nproc",
                    "this limit would also count processes outside of the run",
                );
            } else {
                // Compose does not print a limit of 0.
                let both = ["soft", "hard"].map(|kind| limit[kind].as_i64().unwrap_or(0));
                limits.insert(name.to_owned(), json!(both));
            }
        }
        self.set_filled("ulimits", limits);
    }
}
