//! The keys of a service that concern its rights and the kernel. None gives a container any right: a key is
//! ignored with a note where that changes no result, and refused otherwise. Pure.

use serde_json::Value;

use super::translate::{Project, elements, entries};

/// Docker's default capabilities, and those that only lift limits or allow debuggers.
const HARMLESS_CAPABILITIES: [&str; 18] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "IPC_LOCK",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "NET_RAW",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
    "SYS_NICE",
    "SYS_PTRACE",
    "SYS_RESOURCE",
];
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

/// `prefix` is the beginning of the service's keys, such as `services.db.`.
pub(super) fn check(project: &mut Project<'_>, prefix: &str, service: &Value) {
    let words = |key: &str| elements(&service[key]).filter_map(Value::as_str);
    let key = format!("{prefix}cap_add");
    for name in words("cap_add") {
        match HARMLESS_CAPABILITIES.contains(&name.to_uppercase().trim_start_matches("CAP_")) {
            true => project.ignore(&key, "a container has Docker's default capabilities"),
            false => project.refuse(
                &key,
                &format!("{name} would give the container rights over the machine or the faults"),
            ),
        }
    }
    if words("cap_drop").next().is_some() {
        project
            .ignore(&format!("{prefix}cap_drop"), "a container has Docker's default capabilities");
    }
    if words("security_opt").next().is_some() {
        project.ignore(
            &format!("{prefix}security_opt"),
            "a container has no security profile and no set-user-ID programs",
        );
    }
    let listed = words("sysctls").filter_map(|setting| setting.split('=').next());
    for name in listed.chain(entries(&service["sysctls"]).map(|(name, _)| name)) {
        let key = format!("{prefix}sysctls.{name}");
        match HARMLESS_SETTINGS.iter().any(|part| name.contains(part)) {
            true => project.ignore(&key, "a container has the kernel's default"),
            false => project.refuse(&key, "it cannot be set, and results could differ without it"),
        }
    }
}
