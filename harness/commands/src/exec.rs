//! `exec`: runs a command inside the namespaces of a run in progress.

use std::ffi::OsString;
use std::fs::File;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, bail};
use nix::sched::{CloneFlags, setns};
use platform::own_process::own_binary;
use runner::run::records::live_run;

/// The environment variable from which the store's `ctl` reads the addresses of the nodes.
const ENDPOINTS: &str = "BREAKWATER_ENDPOINTS";

/// Options of `exec`.
#[derive(Debug, clap::Args)]
pub struct ExecArgs {
    /// The run's folder.
    pub run: PathBuf,
    /// The command and its arguments.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}

/// The exit status of another program, which the harness passes on as its own.
pub struct ProgramStatus(pub i32);

/// Runs a command that can reach the nodes of the run.
///
/// Must be called while the process has one thread, because a process with several cannot enter a
/// user namespace.
pub fn run(
    ExecArgs { run: folder, command }: &ExecArgs,
    has_store: bool,
) -> anyhow::Result<ProgramStatus> {
    let Some((program, arguments)) = command.split_first() else { bail!("the command is missing") };
    let record = live_run::find(folder)?;
    // The path of this binary must be resolved before /proc changes.
    let program = resolve(program, has_store);
    if record.namespaces {
        enter(record.pid).context(
            "cannot enter the namespaces of the run\nhint: only the user who started it can do that, and root",
        )?;
    }
    let endpoints: Vec<String> = record.nodes.into_values().collect();
    let mut command = Command::new(&program.path);
    if let Some(name) = program.name {
        command.arg0(name);
    }
    // The program must not outlive this process, but may finish its output.
    // SAFETY: prctl is async-signal-safe.
    unsafe {
        command.pre_exec(|| Ok(nix::sys::prctl::set_pdeathsig(nix::sys::signal::SIGTERM)?));
    }
    let status = command
        .args(arguments)
        .env(ENDPOINTS, endpoints.join(","))
        .status()
        .with_context(|| format!("cannot run {}", program.path.display()))?;

    Ok(ProgramStatus(status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1)))
}

/// A program to execute.
struct Program {
    path: PathBuf,
    /// The name under which it is started, if it differs from its path.
    name: Option<&'static str>,
}

/// Resolves a program. `server` is this binary under another name, unless it is written as a path.
fn resolve(program: &OsString, has_store: bool) -> Program {
    if has_store && program == "server" {
        return Program { path: own_binary(), name: Some("server") };
    }
    Program { path: program.into(), name: None }
}

/// Joins the namespaces of a process. New children are then created in its pid namespace.
fn enter(pid: i32) -> anyhow::Result<()> {
    // The user namespace comes first, because it gives the right to join the others. Joining the
    // current one would be refused.
    let own = |name: &str| std::fs::read_link(format!("/proc/self/ns/{name}"));
    let mut namespaces = Vec::new();
    for name in ["user", "net", "uts", "ipc", "pid", "mnt"] {
        let path = format!("/proc/{pid}/ns/{name}");
        let theirs = std::fs::read_link(&path).with_context(|| format!("cannot read {path}"))?;
        if theirs != own(name).context("cannot read the namespaces of this process")? {
            namespaces
                .push((name, File::open(&path).with_context(|| format!("cannot open {path}"))?));
        }
    }
    let here = std::env::current_dir().context("cannot find the current directory")?;
    for (name, namespace) in namespaces {
        setns(namespace, CloneFlags::empty())
            .with_context(|| format!("cannot join namespace {name}"))?;
    }
    // Joining a mount namespace changes the current directory to its root.
    std::env::set_current_dir(&here).context("cannot go back to the current directory")
}
