//! The built-in systems. Each is a file in `adapters/`, from which `build.rs` derives the
//! constants here.

use std::sync::{Arc, OnceLock};

use crate::protocol::interfaces;
use crate::{Adapter, Setting, Settings, System, SystemEntry, adapted};

/// All systems, by name.
pub const SYSTEMS: &[SystemEntry] = include!(concat!(env!("OUT_DIR"), "/systems.rs"));

/// Systems that are missing in this build, each with the cargo feature that adds it.
pub const MISSING_SYSTEMS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/missing.rs"));

/// The systems that `partial` compares by default, separated by commas.
pub const COMPARED: &str = "store,etcd,omnipaxos";

/// The name and the text of each adapter file.
const TEXTS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/texts.rs"));

/// The adapter files in the order of [`TEXTS`]. Each is parsed when it is first needed.
static PARSED: [OnceLock<Arc<Adapter>>; TEXTS.len()] = [const { OnceLock::new() }; TEXTS.len()];

/// Finds a system by its name.
pub fn system(name: &str) -> Option<&'static SystemEntry> {
    SYSTEMS.iter().find(|entry| entry.name == name)
}

/// The text of the adapter file of a built-in system.
pub fn adapter_file_text(name: &str) -> Option<&'static str> {
    TEXTS.iter().find(|(other, _)| *other == name).map(|(_, text)| *text)
}

/// The adapter file of a built-in system.
pub fn adapter_file(name: &str) -> Option<Arc<Adapter>> {
    let ((_, text), parsed) = TEXTS.iter().zip(&PARSED).find(|((other, _), _)| *other == name)?;
    let parse = || Adapter::built_in(name, text).expect("a test reads every built-in description");
    Some(parsed.get_or_init(|| Arc::new(parse())).clone())
}

/// The adapter file of a system that this build is known to have.
pub(crate) fn built_in(name: &str) -> Arc<Adapter> {
    adapter_file(name).expect("the name is that of a file in adapters/")
}

/// Creates a built-in system with all defaults.
pub(crate) fn with_defaults(name: &str) -> Box<dyn System> {
    let adapter_file = built_in(name);
    let options = adapter_file.sample_options();
    adapted::build(adapter_file, options)
}

/// [`SystemEntry::check`] of a built-in system.
fn check(name: &str, settings: &Settings, nodes: u16) -> Result<(), String> {
    let adapter_file = built_in(name);
    let version = adapter_file.version().unwrap_or_default();
    let refusal = adapter_file.refusal_reason(settings, nodes, &version);
    refusal.map_err(|mistake| mistake.to_string())?.map_or(Ok(()), Err)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn a_copy_of_each_adapter_file_agrees_with_its_entry() {
        for (entry, (name, text)) in SYSTEMS.iter().zip(TEXTS) {
            let copy = Adapter::parse(text, "copy.toml", Path::new("/elsewhere")).unwrap();
            assert_eq!([copy.name(), built_in(name).name()], [entry.name; 2]);
            assert_eq!(format!("{:?}", copy.settings()), format!("{:?}", entry.settings));
            assert_eq!(copy.client_settings(), entry.client_settings);
            assert_eq!(copy.has_own_ports(), entry.has_own_ports);
            assert_eq!(copy.wire().unwrap().interfaces, entry.interfaces);
            assert!(copy.workloads.is_empty(), "the entry has all workloads of the protocol");
            // The name of each system is valid in `[external]`.
            assert!(crate::protocol::protocol(name).is_some(), "{name}");
        }
    }

    #[test]
    fn derived_constants_have_their_values() {
        assert_eq!(system("nats").unwrap().promises, [("set", "set-full")]);
        assert_eq!(MISSING_SYSTEMS.is_empty(), cfg!(feature = "postgres"));
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("adapters");
        let without_store = if cfg!(feature = "store") { 0 } else { 2 };
        let files = folder.read_dir().unwrap().count();
        assert_eq!(TEXTS.len() + MISSING_SYSTEMS.len() + without_store, files);
    }

    #[test]
    fn settings_are_refused_by_the_version_and_the_number_of_nodes() {
        let is_refused = |name: &str, settings: &str, nodes: u16, version: &str| {
            let adapter_file = built_in(name);
            let settings = Settings::parse(settings, adapter_file.settings()).unwrap();
            adapter_file.refusal_reason(&settings, nodes, version).unwrap().is_some()
        };
        for (name, settings, refused, accepted) in [
            ("nats", "sync=always", "2.9.10", "2.10.27"),
            ("rabbitmq", "queues=mirrored", "4.2.5", "3.10.8"),
            ("galera", "snapshot-isolation=on", "10.5.2-MariaDB", "10.11.19-MariaDB"),
        ] {
            assert!(is_refused(name, settings, 3, refused), "{name}");
            assert!(!is_refused(name, settings, 3, accepted), "{name}");
            assert!(!is_refused(name, "", 3, refused), "{name}");
        }
        let check = |name, nodes| (system(name).unwrap().check)(&Settings::default(), nodes);
        assert!(check("redis-cluster", 5).unwrap_err().ends_with("hint: --nodes 6"));
        assert_eq!(check("redis-cluster", 6), Ok(()));
    }
}
