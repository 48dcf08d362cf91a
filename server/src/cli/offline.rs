//! `server restore`, `recover`, `verify` and `finish-upgrade`: the commands that work on files,
//! without a running node. Their exit codes are those of `serve`.

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::NonEmptyStringValueParser;

use super::{EXIT_FAILURE, EXIT_OK, fail};
use crate::backup::{self, BackupError, Gaps, Made, Plan};
use crate::command::COMMAND_VERSION;
use crate::config::{Peers, parse_peers};
use crate::driver::EXIT_STORAGE;
use crate::upgrade;

const RECOVERY_WARNING: &str = "\
warning: acknowledged writes that only the lost nodes had are lost, and writes that were never \
acknowledged may take effect
warning: stop all nodes of the old cluster for good; the new cluster refuses them, but a majority \
of them could serve clients beside it";

#[derive(Debug, Args)]
pub(super) struct RestoreArgs {
    /// The backup, as `ctl backup` wrote it.
    file: PathBuf,
    #[command(flatten)]
    new: NewClusterArgs,
}

#[derive(Debug, Args)]
pub(super) struct RecoverArgs {
    /// Data directories of surviving nodes, which must be stopped. They are only read.
    #[arg(value_name = "DATA", required = true)]
    survivors: Vec<PathBuf>,
    #[command(flatten)]
    new: NewClusterArgs,
    /// Go on although a group or writes are known or suspected to be missing.
    #[arg(long)]
    accept_missing_keys: bool,
}

#[derive(Debug, Args)]
struct NewClusterArgs {
    /// Every node of the new cluster and its address, as for `serve`.
    #[arg(long, value_name = "1=HOST:PORT,...", value_parser = parse_peers)]
    peers: Peers,
    /// An empty or new directory. It gets a data directory for each node, named by its number.
    #[arg(long, value_name = "DIRECTORY")]
    into: PathBuf,
    /// Name of the new cluster, which no earlier cluster may have had [default: a random one].
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    cluster: Option<String>,
    /// Begin above this revision, if it is greater than the time in microseconds since 1970.
    #[arg(long, value_name = "REVISION")]
    revisions_above: Option<u64>,
}

#[derive(Debug, Args)]
pub(super) struct VerifyArgs {
    /// A backup, or a data directory.
    path: PathBuf,
}

#[derive(Debug, Args)]
pub(super) struct FinishUpgradeArgs {
    /// The data directory.
    data: PathBuf,
}

impl NewClusterArgs {
    fn into_plan(self) -> Plan {
        let NewClusterArgs { peers: Peers(peers), into, cluster, revisions_above } = self;
        Plan { peers, into, cluster, revisions_above: revisions_above.unwrap_or(0) }
    }
}

pub(super) fn restore(args: RestoreArgs) -> i32 {
    let plan = args.new.into_plan();
    match backup::restore(&args.file, &plan) {
        Ok(made) => print(&instructions(&plan, &made)),
        Err(error) => fail(&error, exit_code(&error)),
    }
}

pub(super) fn recover(args: RecoverArgs) -> i32 {
    let plan = args.new.into_plan();
    let gaps = if args.accept_missing_keys { Gaps::Accept } else { Gaps::Refuse };
    let recovery = match backup::recover(&args.survivors, &plan, gaps) {
        Ok(recovery) => recovery,
        Err(error) => return fail(&error, exit_code(&error)),
    };
    eprintln!("{RECOVERY_WARNING}");
    for gap in &recovery.gaps {
        eprintln!("warning: keys are missing or in doubt: {gap}");
    }
    let mut lines = Vec::new();
    for source in &recovery.sources {
        lines.push(format!(
            "group {}: from {} at revision {}, with {} entries of its log beyond its state",
            source.group.0, source.survivor, source.revision, source.replayed
        ));
    }
    lines.extend(instructions(&plan, &recovery.made));
    print(&lines)
}

pub(super) fn verify(args: &VerifyArgs) -> i32 {
    let path = &args.path;
    let verified = if path.is_dir() { verify_directory(path) } else { verify_file(path) };
    verified.unwrap_or_else(|error| fail(&error, exit_code(&error)))
}

pub(super) fn finish_upgrade(args: &FinishUpgradeArgs) -> i32 {
    match upgrade::finish_upgrade(&args.data) {
        Ok(node) => print(&[format!("node {node} allows command version {COMMAND_VERSION}")]),
        Err(error) => fail(&error, exit_code(&error)),
    }
}

fn verify_file(path: &Path) -> Result<i32, BackupError> {
    let summary = backup::verify_file(path)?;
    let header = &summary.header;
    let mut lines = vec![format!(
        "backup of cluster {:?}, started at Unix time {}",
        header.cluster, header.started
    )];
    lines.extend(summary.describe_groups());
    lines.push(format!("{} is intact", path.display()));
    Ok(print(&lines))
}

fn verify_directory(path: &Path) -> Result<i32, BackupError> {
    let findings = backup::verify_directory(path)?;
    let mut lines = vec![format!("node {} of cluster {:?}", findings.node, findings.cluster)];
    for replica in &findings.replicas {
        lines.push(format!(
            "group {}: log up to entry {}, state at entry {} with {} keys, {} snapshots",
            replica.group.0, replica.last, replica.applied, replica.keys, replica.snapshots
        ));
    }
    let repairs = findings.under_repair.iter();
    lines.extend(repairs.map(|group| format!("group {}: its log is under repair", group.0)));
    lines.extend(findings.remains.iter().cloned());
    if findings.damage.is_empty() && findings.under_repair.is_empty() {
        lines.push(format!("{} is intact", path.display()));
    }
    let printed = print(&lines);
    let codes = findings.damage.iter().map(|error| fail(error, exit_code(error)));
    Ok(codes.fold(printed, i32::max))
}

/// The description of a new cluster, and the commands that start it.
fn instructions(plan: &Plan, made: &Made) -> Vec<String> {
    let Made { cluster, groups, floor, counts } = made;
    let peers: Vec<String> =
        plan.peers.iter().map(|(node, address)| format!("{node}={address}")).collect();
    let peers = peers.join(",");
    let mut lines = vec![
        format!(
            "made cluster {cluster:?} with {} keys, {} leases and {} locks; its revisions are \
             above {floor}",
            counts.keys, counts.leases, counts.locks
        ),
        "move each directory to its node, and start the nodes with these options:".to_owned(),
    ];
    for node in plan.peers.keys() {
        let data = plan.into.join(node.to_string());
        lines.push(format!(
            "  serve --node {node} --cluster {cluster} --shards {groups} --peers {peers} --data {}",
            data.display()
        ));
    }
    lines
}

fn exit_code(error: &BackupError) -> i32 {
    if error.is_storage_failure() { EXIT_STORAGE } else { EXIT_FAILURE }
}

fn print(lines: &[String]) -> i32 {
    match writeln!(std::io::stdout(), "{}", lines.join("\n")) {
        Ok(()) => EXIT_OK,
        Err(_) => EXIT_FAILURE,
    }
}
