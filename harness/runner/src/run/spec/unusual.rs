//! The options with which a run differs from the usual setup of a system.

use super::RunSpec;

/// The command-line options that change the behaviour of the system under test, and so can be part
/// of a failure's trigger.
pub const SYSTEM_OPTIONS: [&str; 7] =
    ["disk-model", "first-start", "fsync", "setup", "shards", "snapshot-entries", "storage"];

/// A [`RunSpec`] in which each of the [`SYSTEM_OPTIONS`] has its usual value.
pub fn usual_options() -> RunSpec {
    RunSpec::default().disk_model(platform::disk::DiskModel::default())
}

/// The [`SYSTEM_OPTIONS`] whose value in `spec` is not the usual one, such as `--fsync=off`.
/// `--setup` is listed without a value, because every seed draws another setup.
pub fn unusual_options(spec: &RunSpec) -> Vec<String> {
    let usual = usual_options();
    let unusual = |name: &&str| {
        let value = spec.text(name).filter(|value| Some(value) != usual.text(name).as_ref())?;
        Some(if *name == "setup" { "--setup".to_owned() } else { format!("--{name}={value}") })
    };
    SYSTEM_OPTIONS.iter().filter_map(unusual).collect()
}
