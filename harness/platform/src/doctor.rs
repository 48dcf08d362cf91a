//! The capability table as text: what works, the consequences of what is missing, and how to enable
//! it.

use std::fs;
use std::path::Path;

use procfs::process::Process;

use super::capability::{Capabilities, Capability, NOT_TRIED};
use super::choice::{Chosen, FabricChoice, PlatformChoice, choose};
use super::namespaces::find_iptables;

/// The capabilities that the root of a container needs, each with its number in capabilities(7).
const CONTAINER_CAPABILITIES: [(u32, &str); 5] = [
    (21, "SYS_ADMIN"),
    (18, "SYS_CHROOT"),
    (1, "DAC_OVERRIDE"),
    (31, "SETFCAP (for images)"),
    (12, "NET_ADMIN (for real runs)"),
];

/// Kernel settings, each with the value that forbids user namespaces and one that allows them.
const NAMESPACE_SETTINGS: [(&str, &str, &str); 3] = [
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("user.max_user_namespaces", "0", "15000"),
];

/// The table, and the platform that `auto` would choose.
///
/// ```text
/// namespaces          no   unshare namespaces: Operation not permitted (os error 1)
///                          costs: nodes share one network; ...
///                          enable: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
/// ```
pub fn render_report(capabilities: &Capabilities) -> String {
    let mut text = String::new();
    for capability in Capability::ALL {
        let name = capability.name();
        match capabilities.missing_reason(capability) {
            None => text.push_str(&format!("{name:<20}yes\n")),
            Some(NOT_TRIED) => text.push_str(&format!("{name:<20}no   {NOT_TRIED}\n")),
            Some(reason) => {
                let indent = " ".repeat(25);
                let reason = reason.replace('\n', &format!("\n{indent}"));
                text.push_str(&format!("{name:<20}no   {reason}\n"));
                text.push_str(&format!("{indent}costs: {}\n", cost(capability)));
                text.push_str(&format!("{indent}enable: {}\n", remedy(capability)));
            }
        }
    }
    let chosen = choose(PlatformChoice::Auto, FabricChoice::Nftables, capabilities);
    let why = match chosen {
        Ok(Chosen::Namespaces { why, .. } | Chosen::Loopback { why }) => why,
        Err(error) => error.to_string(),
    };
    text.push_str(&format!("\nauto: {why}\n"));
    text
}

fn cost(capability: Capability) -> &'static str {
    match capability {
        Capability::Namespaces | Capability::Mounts | Capability::Network => {
            "platform namespaces; partitions are then made by TCP proxies on loopback, which hold \
            bytes instead of dropping packets"
        }
        Capability::Nftables => {
            "the packet faults, such as delay; iptables or TCP proxies then make the partitions"
        }
        Capability::Iptables => "only --fabric iptables; the default fabric does not need it",
        Capability::Fuse => "the disk faults: power-loss, disk-full and the like are skipped",
        Capability::Loopback => "platform loopback, the fallback",
        Capability::Clocks => {
            "the clock faults: clock-jump, clock-drift and clock-strobe are skipped"
        }
    }
}

/// One line with a command that enables a missing capability. Based on kernel settings, since it is
/// only advice; the capabilities themselves were tried.
pub(super) fn remedy(capability: Capability) -> String {
    let line = match capability {
        Capability::Namespaces | Capability::Mounts => return namespace_remedy(),
        Capability::Network => "sudo modprobe -a bridge veth",
        Capability::Nftables => "sudo modprobe nf_tables",
        Capability::Iptables if find_iptables().is_ok() => "sudo modprobe iptable_filter",
        Capability::Iptables => "install the iptables package of the distribution",
        Capability::Fuse if Path::new("/dev/fuse").exists() => {
            "run the harness as root (sudo), or sudo chmod 666 /dev/fuse"
        }
        Capability::Fuse => {
            "sudo modprobe fuse (in a container: --device /dev/fuse; in a pod: privileged)"
        }
        Capability::Loopback => "sudo ip link set lo up",
        Capability::Clocks => return clock_remedy(),
    };
    line.to_owned()
}

fn namespace_remedy() -> String {
    sysctl_remedy(Path::new("/proc/sys")).or_else(missing_in_container).unwrap_or_else(|| {
        "run the harness as root (sudo), which needs no user namespace".to_owned()
    })
}

/// One command that changes every kernel setting below `root` which forbids user namespaces.
fn sysctl_remedy(root: &Path) -> Option<String> {
    let forbidding = NAMESPACE_SETTINGS.iter().filter(|(name, forbids, _)| {
        fs::read_to_string(root.join(name.replace('.', "/"))).is_ok_and(|it| it.trim() == *forbids)
    });
    let changes =
        String::from_iter(forbidding.map(|(name, _, allows)| format!(" {name}={allows}")));
    (!changes.is_empty()).then(|| format!("sudo sysctl -w{changes}"))
}

fn clock_remedy() -> String {
    let remedy = if cfg!(not(target_arch = "x86_64")) {
        "run the harness on x86-64"
    } else if in_container() {
        "start the container with --cap-add SYS_PTRACE, or with --security-opt seccomp=unconfined"
    } else {
        "allow ptrace(2): sudo sysctl -w kernel.yama.ptrace_scope=1 (from 3, only after a reboot)"
    };
    remedy.to_owned()
}

fn in_container() -> bool {
    ["/.dockerenv", "/run/.containerenv"].iter().any(|path| Path::new(path).exists())
        || std::env::var_os("KUBERNETES_SERVICE_HOST").is_some()
}

/// The settings that a container needs for namespaces, and that this one lacks. None outside of
/// containers.
pub fn missing_in_container() -> Option<String> {
    let status = in_container().then(|| Process::myself().and_then(|own| own.status()).ok())??;
    Some(container_remedy(status.capeff, status.seccomp.is_some_and(|mode| mode != 0)))
}

fn container_remedy(capabilities: u64, has_seccomp: bool) -> String {
    let missing = CONTAINER_CAPABILITIES.iter().filter(|(bit, _)| capabilities >> bit & 1 == 0);
    let missing = Vec::from_iter(missing.map(|(_, name)| *name));
    let mut needs = Vec::new();
    if !missing.is_empty() {
        needs.push(format!("the user root with the capabilities {}", missing.join(", ")));
    }
    if has_seccomp {
        needs.push("the seccomp profile Unconfined".to_owned());
    }
    if needs.is_empty() {
        needs.push("the AppArmor profile Unconfined, or --privileged".to_owned());
    }
    format!("this container needs {}; see docs/reference/nightly.md", needs.join(", and "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_missing_item_says_what_it_costs_and_what_would_enable_it() {
        let failures = Capability::ALL.map(|capability| (capability, "refused".to_owned()));
        let text = render_report(&Capabilities::from_failures(failures));
        for word in ["no   refused", "costs: ", "enable: "] {
            assert_eq!(text.matches(word).count(), Capability::ALL.len(), "{word}\n{text}");
        }
        assert!(text.contains("auto: platform loopback"), "{text}");
    }

    #[test]
    fn what_could_not_be_tried_has_no_advice_of_its_own() {
        let failures = [
            (Capability::Namespaces, "refused".to_owned()),
            (Capability::Nftables, NOT_TRIED.to_owned()),
        ];
        let text = render_report(&Capabilities::from_failures(failures));
        assert_eq!(text.matches("enable: ").count(), 1, "{text}");
        assert!(text.contains(NOT_TRIED), "{text}");
    }

    #[test]
    fn a_container_is_told_only_what_it_lacks() {
        assert_eq!(
            container_remedy(!(1 << 21), false),
            "this container needs the user root with the capabilities SYS_ADMIN; see docs/reference/nightly.md"
        );
        assert!(container_remedy(u64::MAX, true).contains("needs the seccomp profile Unconfined;"));
    }

    #[test]
    fn a_machine_that_allows_everything_has_a_short_table() {
        let text = render_report(&Capabilities::from_failures([]));
        assert_eq!(text.lines().count(), Capability::ALL.len() + 2, "{text}");
        assert!(!text.contains("enable: "), "{text}");
    }

    #[test]
    fn one_command_lifts_all_restrictions_of_namespaces() {
        let root = tempfile::tempdir().unwrap();
        assert_eq!(sysctl_remedy(root.path()), None);
        fs::create_dir(root.path().join("kernel")).unwrap();
        for (name, value) in
            [("apparmor_restrict_unprivileged_userns", "1\n"), ("unprivileged_userns_clone", "0\n")]
        {
            fs::write(root.path().join("kernel").join(name), value).unwrap();
        }
        assert_eq!(
            sysctl_remedy(root.path()).unwrap(),
            "sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0 kernel.unprivileged_userns_clone=1"
        );
    }
}
