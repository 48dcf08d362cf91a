//! Chooses the platform of a run, and gives the reason.

use std::fmt;

use super::PlatformError;
use super::capability::{Capabilities, Capability};

/// The platform that the user asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum PlatformChoice {
    /// Namespaces if they work, else loopback.
    Auto,
    /// Namespaces, or an error.
    Namespaces,
    /// Loopback, even if namespaces would work.
    Loopback,
}

/// The mechanism that cuts links on the platform `namespaces`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, clap::ValueEnum, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FabricChoice {
    /// One rule on the bridge, and a set that is replaced atomically.
    Nftables,
    /// Rules in every node's own namespace, set by the `iptables` program.
    Iptables,
}

impl fmt::Display for FabricChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FabricChoice::Nftables => "nftables",
            FabricChoice::Iptables => "iptables",
        })
    }
}

impl FabricChoice {
    fn needs(self) -> Capability {
        match self {
            FabricChoice::Nftables => Capability::Nftables,
            FabricChoice::Iptables => Capability::Iptables,
        }
    }
}

/// The chosen platform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Chosen {
    /// Call [`super::namespaces::enter()`], then [`super::namespaces::Namespaces::new`].
    Namespaces {
        /// The fabric to use.
        fabric: FabricChoice,
        /// One line for the log and the report.
        why: String,
    },
    /// Call [`super::loopback::Loopback::new`].
    Loopback {
        /// One line for the log and the report, with a hint if namespaces were wanted.
        why: String,
    },
}

/// Chooses by the detected capabilities. Only `auto` falls back, to iptables and then to loopback.
pub fn choose(
    platform: PlatformChoice,
    fabric: FabricChoice,
    capabilities: &Capabilities,
) -> Result<Chosen, PlatformError> {
    let needed = [Capability::Namespaces, Capability::Mounts, Capability::Network, fabric.needs()];
    let missing = needed.into_iter().find_map(|capability| {
        capabilities.missing_reason(capability).map(|reason| (capability, reason))
    });
    match (platform, missing) {
        (PlatformChoice::Loopback, _) => {
            Ok(Chosen::Loopback { why: "platform loopback, as requested".to_owned() })
        }
        (PlatformChoice::Auto | PlatformChoice::Namespaces, None) => {
            let why = format!("platform namespaces with {fabric}: this machine supports it");
            Ok(Chosen::Namespaces { fabric, why })
        }
        (PlatformChoice::Auto, Some((Capability::Nftables, reason)))
            if capabilities.missing_reason(Capability::Iptables).is_none() =>
        {
            let why = format!(
                "platform namespaces with iptables, which has no packet faults: nftables missing ({reason})"
            );
            Ok(Chosen::Namespaces { fabric: FabricChoice::Iptables, why })
        }
        (PlatformChoice::Auto, Some((capability, reason))) => {
            let why = format!(
                "platform loopback, which supports fewer faults: {} missing ({reason})\nhint: {}",
                capability.name(),
                capabilities.remedy(capability),
            );
            Ok(Chosen::Loopback { why })
        }
        (PlatformChoice::Namespaces, Some((capability, reason))) => {
            Err(PlatformError::Unsupported(format!(
                "platform namespaces with {fabric} does not work on this machine: {} missing \
                 ({reason})\n\
                 hint: {}",
                capability.name(),
                capabilities.remedy(capability),
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all() -> Capabilities {
        Capabilities::from_failures([])
    }

    fn without(capability: Capability) -> Capabilities {
        Capabilities::from_failures([(capability, "not permitted".to_owned())])
    }

    #[test]
    fn auto_prefers_namespaces() {
        let chosen = choose(PlatformChoice::Auto, FabricChoice::Nftables, &all());
        let chosen = chosen.expect("auto never fails");
        std::assert_matches!(chosen, Chosen::Namespaces { fabric: FabricChoice::Nftables, .. });
    }

    #[test]
    fn auto_falls_back_and_says_why() {
        let capabilities = without(Capability::Namespaces);
        let chosen = choose(PlatformChoice::Auto, FabricChoice::Nftables, &capabilities);
        let Ok(Chosen::Loopback { why }) = chosen else { panic!("{chosen:?}") };
        assert!(why.contains("not permitted") && why.contains("hint: "), "{why}");
    }

    #[test]
    fn an_explicit_wish_is_never_replaced() {
        let capabilities = without(Capability::Iptables);
        let asked = |fabric| choose(PlatformChoice::Namespaces, fabric, &capabilities);
        assert!(asked(FabricChoice::Iptables).is_err());
        assert!(asked(FabricChoice::Nftables).is_ok());
    }

    #[test]
    fn auto_keeps_its_namespaces_without_nftables() {
        let chosen =
            choose(PlatformChoice::Auto, FabricChoice::Nftables, &without(Capability::Nftables));
        std::assert_matches!(chosen, Ok(Chosen::Namespaces { fabric: FabricChoice::Iptables, .. }));
    }
}
