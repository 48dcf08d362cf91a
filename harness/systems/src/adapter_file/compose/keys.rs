//! The keys of the Compose specification, each with the form of its value or the way it is treated.

use self::Form::*;

#[derive(Clone, Copy)]
pub(super) enum Form {
    /// A text. An empty text counts as missing.
    Text,
    OneOf(&'static [&'static str]),
    Flag,
    /// A flag of which only this value is supported.
    Only(bool),
    /// A whole number that is not negative.
    Count,
    /// A count, or -1 for no limit.
    Limit,
    /// Permissions.
    Mode,
    /// Bytes, such as `64m`.
    Size,
    Time,
    Texts,
    /// One text, or a list of them.
    TextOrTexts,
    /// A list such as `["CMD", ...]`, or a script.
    HealthTest,
    /// A map, or a list of `NAME=VALUE`.
    Pairs,
    /// Like `Pairs`, but a name may have several values. It becomes a list.
    Hosts,
    List(&'static Form),
    Map(&'static Form),
    /// A map, or a list of its names.
    Names(&'static Form),
    /// An object with these keys. Keys that have the same form share an entry, with spaces between them.
    Object(&'static [(&'static str, Form)]),
    /// An object, or one value for these of its keys.
    Short(&'static [&'static str], &'static Form),
    /// Any value: the key changes nothing for the programs in the containers.
    Any,
    /// The key is ignored, with a note that gives this reason.
    Noted(&'static str),
    /// The key is refused, unless its value is false or empty.
    Unsupported,
}

const RESOURCES: Form = Noted("a container has no limits of memory, processors or processes");
const OF_SWARM: Form = Noted("only Docker Swarm uses it");

pub(super) const FILE: Form = Object(&[
    ("name version", Text),
    ("services", Map(&SERVICE)),
    ("networks", Map(&NETWORK)),
    ("volumes", Map(&VOLUME)),
    ("configs secrets", Map(&FILE_SOURCE)),
    ("include models", Unsupported),
]);

const SERVICE: Form = Object(&[
    ("image user working_dir container_name hostname restart stop_signal", Text),
    ("command entrypoint links group_add cap_add cap_drop security_opt", Texts),
    ("read_only tty stdin_open init", Flag),
    ("environment labels annotations sysctls", Pairs),
    ("extra_hosts", Hosts),
    ("tmpfs", TextOrTexts),
    ("shm_size", Size),
    ("scale", Count),
    ("stop_grace_period", Time),
    ("ports expose", List(&Any)),
    ("ulimits", Map(&Short(&["soft", "hard"], &Object(&[("soft hard", Limit)])))),
    ("networks", Names(&ATTACHMENT)),
    ("depends_on", Names(&DEPENDENCY)),
    ("volumes", List(&MOUNT)),
    ("configs secrets", List(&Short(&["source"], &FILE_MOUNT))),
    ("post_start", List(&HOOK)),
    ("healthcheck", HEALTH_CHECK),
    ("deploy", DEPLOYMENT),
    // Compose has applied them.
    ("profiles label_file", TextOrTexts),
    ("build platform pull_policy pull_refresh_after attach logging develop", Any),
    ("mem_limit mem_reservation memswap_limit cpus cpu_shares pids_limit", RESOURCES),
    (
        "blkio_config cgroup cgroup_parent cpu_count cpu_percent cpu_period cpu_quota \
         cpu_rt_period cpu_rt_runtime cpuset credential_spec device_cgroup_rules devices dns \
         dns_opt dns_search domainname env_file extends external_links gpus ipc isolation \
         mac_address mem_swappiness models network_mode oom_kill_disable oom_score_adj pid \
         pre_start pre_stop privileged provider runtime storage_opt use_api_socket userns_mode \
         uts volumes_from",
        Unsupported,
    ),
]);

const ATTACHMENT: Form = Object(&[
    ("aliases", Texts),
    ("ipv4_address", Text),
    ("priority gw_priority", Any),
    ("interface_name ipv6_address link_local_ips mac_address driver_opts", Unsupported),
]);

const DEPENDENCY: Form = Object(&[
    ("condition", OneOf(&["service_started", "service_healthy", "service_completed_successfully"])),
    // `restart` concerns only commands such as `docker compose restart`.
    ("required restart", Flag),
]);

const MOUNT: Form = Object(&[
    ("type", OneOf(&["bind", "volume", "tmpfs"])),
    ("source target consistency", Text),
    ("read_only", Flag),
    (
        "bind",
        Object(&[
            ("create_host_path", Flag),
            ("propagation selinux", Text),
            ("recursive", OneOf(&["enabled", "readonly"])),
        ]),
    ),
    ("volume", Object(&[("nocopy", Flag), ("labels", Any), ("subpath", Unsupported)])),
    ("tmpfs", Object(&[("size", Size), ("mode", Mode)])),
    ("image", Unsupported),
]);

const FILE_MOUNT: Form = Object(&[
    ("source target", Text),
    ("uid gid mode", Noted("a file keeps its owner and its mode, as in Compose")),
]);

const HOOK: Form = Object(&[
    ("command", Texts),
    ("user working_dir", Text),
    ("environment", Pairs),
    ("privileged", Only(false)),
]);

const HEALTH_CHECK: Form = Object(&[
    ("test", HealthTest),
    ("disable", Flag),
    ("retries", Count),
    ("interval timeout start_period start_interval", Time),
]);

const DEPLOYMENT: Form = Object(&[
    ("replicas", Count),
    ("mode", OneOf(&["replicated", "global", "replicated-job", "global-job"])),
    ("labels", Pairs),
    (
        "restart_policy",
        Object(&[("condition", Text), ("max_attempts", Count), ("delay window", OF_SWARM)]),
    ),
    (
        "resources",
        Object(&[(
            "limits reservations",
            Object(&[("cpus memory pids", RESOURCES), ("devices generic_resources", Unsupported)]),
        )]),
    ),
    ("placement endpoint_mode update_config rollback_config", OF_SWARM),
]);

const NETWORK: Form = Object(&[
    ("name", Text),
    ("driver", OneOf(&["bridge"])),
    (
        "ipam",
        Object(&[
            ("driver", OneOf(&["default"])),
            ("config", List(&ADDRESS_RANGE)),
            ("options", Unsupported),
        ]),
    ),
    ("enable_ipv4", Only(true)),
    ("enable_ipv6", Only(false)),
    ("internal attachable", Flag),
    ("external labels", Any),
    ("driver_opts", Unsupported),
]);

const ADDRESS_RANGE: Form = Object(&[
    ("subnet", Text),
    ("ip_range gateway aux_addresses", Noted("free addresses are taken from the whole subnet")),
]);

const VOLUME: Form = Object(&[
    ("name", Text),
    ("driver", OneOf(&["local"])),
    ("labels", Any),
    ("external driver_opts", Unsupported),
]);

/// The form of a config or a secret. One without a `file` is refused where a service uses it.
const FILE_SOURCE: Form = Object(&[
    ("name file content environment", Text),
    ("external labels", Any),
    ("driver driver_opts template_driver", Unsupported),
]);
