//! The subcommand `debug`: repeats a simulated run up to a time or a function, and attaches gdb.

use std::ffi::OsString;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use campaign::executor::child_runs::ChildRuns;
use campaign::executor::folder::FolderLock;
use campaign::executor::pool::{Pool, Request};
use campaign::explain::rerun;
use clap::Args;
use nix::sys::signal::Signal;
use platform::{find_program, output};
use report::exit_code::Tally;
use report::words;
use runner::run::Run;
use runner::run::records::own_files;
use runner::run::simulation::kept_files;
use runner::run::simulation::{self, repetition};
use runner::usage::{self, BadUsage};
use tracer::FixedPlaces;
use tracer::halt::{HALTED, Halt, Halted};

/// The interval at which to poll whether the simulation has halted.
const LOOK: Duration = Duration::from_millis(50);

/// Options of `debug`.
#[derive(Debug, Args)]
pub struct DebugArgs {
    /// The folder of a simulated run
    run: PathBuf,
    /// The node, such as 2 or n2
    #[arg(long, value_parser = node)]
    node: u16,
    /// A time of the report, such as 3.204s, or a function, whose package or type may be left out
    #[arg(long, value_parser = place, value_name = "TIME|FUNCTION")]
    at: Place,
    /// Stop at the first call of the function after this time
    #[arg(long, value_parser = usage::parse_run_time, value_name = "TIME")]
    after: Option<Duration>,
    /// Write a core file instead of opening gdb
    #[arg(long, value_name = "FILE")]
    core: Option<PathBuf>,
    /// Further arguments of gdb, such as: -batch -ex bt
    #[arg(last = true, value_name = "GDB_ARGUMENTS")]
    gdb: Vec<OsString>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Place {
    Time(Duration),
    Function(String),
}

fn node(text: &str) -> Result<u16, String> {
    let number = text.trim_prefix('n').parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| "a node is a number from 1, or a name such as n2".to_owned())
}

fn place(text: &str) -> Result<Place, String> {
    match text.chars().next() {
        None => Err("give a time or the name of a function".to_owned()),
        Some('0'..='9') => usage::parse_run_time(text).map(Place::Time),
        Some(_) => Ok(Place::Function(text.to_owned())),
    }
}

/// Refuses to replace a file other than an earlier core, because the run may read any file of the project.
fn check_core_path(core: &Path, run: &Path) -> Result<(), BadUsage> {
    report::output_path::check("--core", core, [run]).map_err(BadUsage)?;
    // The start of an ELF header, whose type at offset 16 is 4 in a core file.
    let mut header = Vec::new();
    if core.is_file() {
        let _ = fs::File::open(core).and_then(|file| file.take(18).read_to_end(&mut header));
    }
    if header.is_empty() || header.starts_with(b"\x7fELF") && header.get(16..) == Some(&[4, 0]) {
        return Ok(());
    }
    let reason = "exists, and is no core file\nhint: write to another file";
    Err(BadUsage(format!("--core {} {reason}", core.display())))
}

/// Must be called while the process has one thread.
pub fn run(args: &DebugArgs) -> anyhow::Result<Tally> {
    let run = Run::read(&args.run)?;
    runner::run::prepare::refusals::check_run(&args.run, &run.info)?;
    let facts = &run.recorded()?.facts;
    // A simulation that was aborted has not recorded when its operations began.
    let began = facts.began_at;
    let halt = halt(args, began)?;
    let gdb = find_program("gdb".as_ref())
        .map_err(|_| BadUsage("debug needs gdb\nhint: apt-get install gdb".to_owned()))?;
    rerun::RerunOptions::default().restore_files(&args.run)?;
    repetition::warn_of_maker(&args.run);
    let again = rerun::read_original_spec(&args.run)?;
    repetition::warn_of_changes(&args.run, again.adapter.as_deref());
    if let Some(core) = &args.core {
        check_core_path(core, &args.run)?;
    }
    let places = repetition::places_now(&args.run, again.adapter.as_deref()).unwrap_or_default();
    let out = args.run.join("debug");
    let _lock = FolderLock::create(&out)?;
    let replay = out.join("replay");
    own_files::delete_recorded_files(&replay)?;
    let request = Request::new(again.halt(halt), &replay);
    let runs = ChildRuns::prepare()?;
    let mut pool = Pool::new(&runs, 1);
    output::note(&format!("replaying {}", run.info.run));
    pool.start((), request)?;
    let tally = match wait_for_halt(&mut pool, &replay)? {
        None => Ok(Tally::planned(1)),
        Some(Halted::At { time, process, thread, function }) => {
            let moment = match began.map(|began| time.checked_sub(began)) {
                Some(Some(moment)) => format!(" at {}", words::format_time(moment)),
                Some(None) => " before the first operation".to_owned(),
                None => String::new(),
            };
            let function = function.map(|name| format!(" in {}", output::one_line(&name)));
            output::result(&format!(
                "n{} is stopped{moment}{}\n",
                args.node,
                function.unwrap_or_default()
            ));
            let mut gdb = Command::new(gdb);
            runs.unblock_signals_for(&mut gdb);
            attach(args, gdb, &places, process, thread)
        }
        Some(missed) => Err(BadUsage(why_missed(args.node, &missed)).into()),
    };
    pool.signal(Signal::SIGKILL);
    pool.cancel(Signal::SIGKILL)?;
    // Only the files of a replay that was cut short are there.
    let _ = own_files::delete_recorded_files(&out);
    tally
}

fn halt(args: &DebugArgs, began: Option<u64>) -> Result<Halt, BadUsage> {
    let moment = |time: Duration| {
        let unknown = "the run was aborted, and has no start time\nhint: use --at FUNCTION alone";
        let began = began.ok_or_else(|| BadUsage(unknown.to_owned()))?;
        Ok(began.saturating_add(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)))
    };
    let mut halt = Halt { node: args.node, ..Halt::default() };
    match (&args.at, args.after) {
        (Place::Time(time), None) => halt.from = moment(*time)?,
        (Place::Time(_), Some(_)) => {
            return Err(BadUsage("--after needs a function in --at".to_owned()));
        }
        (Place::Function(name), after) => {
            halt.from = after.map_or(Ok(0), moment)?;
            halt.function = Some(name.clone());
        }
    }
    Ok(halt)
}

/// Waits until the simulation has halted. Returns `None` if this process was asked to stop.
fn wait_for_halt(pool: &mut Pool<'_, ()>, out: &Path) -> anyhow::Result<Option<Halted>> {
    loop {
        pool.wait(Some(Instant::now() + LOOK))?;
        if pool.is_stopped() {
            return Ok(None);
        }
        let ended = pool.take_ended(|_| false);
        if let Ok(text) = fs::read(out.join("latest").join(HALTED)) {
            return Ok(Some(serde_json::from_slice(&text)?));
        }
        if let Some(((), run)) = ended {
            return Err(run.no_results_error().into());
        }
    }
}

fn why_missed(node: u16, missed: &Halted) -> String {
    let list = |names: &[String]| -> String {
        names.iter().map(|name| format!("\n  {}", output::one_line(name))).collect()
    };
    match missed {
        Halted::NotCalled(names) => format!("the run ended before n{node} called:{}", list(names)),
        Halted::NoFunction(similar) if similar.is_empty() => format!(
            "no program of n{node} has this function\n\
             hint: names come from ELF symbols and from Go's table; inlined functions have none"
        ),
        Halted::NoFunction(similar) => {
            format!(
                "no program of n{node} has this function\nhint: similar names are:{}",
                list(similar)
            )
        }
        _ => format!(
            "n{node} is not running at this time\nhint: the report shows the nodes and their faults"
        ),
    }
}

fn attach(
    args: &DebugArgs,
    mut command: Command,
    places: &FixedPlaces,
    process: i32,
    thread: i32,
) -> anyhow::Result<Tally> {
    // gdb cannot enter the namespaces of the world, so it gets the same files outside.
    let outside = |link: &str| {
        fs::read_link(format!("/proc/{process}/{link}"))
            .map(|path| simulation::on_machine(places, &path))
    };
    let mut root = outside("root")?;
    // Only the world has the project's libraries at the paths by which the process knows them.
    let has_kept_files = kept_files::run_on_machine(&mut command);
    if (places.project.is_some() || has_kept_files) && root.parent().is_none() {
        root = format!("/proc/{process}/root").into();
    }
    let sysroot = format!("set sysroot {}", root.display());
    command
        .args(["-quiet", "-iex", &sysroot, "-iex", "set print thread-events off"])
        .arg(if has_kept_files { format!("/proc/{process}/exe").into() } else { outside("exe")? });
    let select = format!(
        "python [each.switch() for each in gdb.selected_inferior().threads() if each.ptid[1] == {thread}]"
    );
    command.args(["-p", &process.to_string(), "-ex", &select]);
    // gdb takes the name of the core as part of a command, so it gets a fixed one.
    let folder = std::path::absolute(args.run.join("debug"))?;
    match &args.core {
        Some(_) => command.current_dir(&folder).args(["-batch", "-ex", "generate-core-file core"]),
        None => command.args(["-ex", "frame"]),
    };
    let status = run_gdb(command.args(&args.gdb)).context("cannot run gdb")?;
    if !status.success() {
        bail!("gdb ended with {status}");
    }
    if let Some(core) = &args.core {
        let written = folder.join("core");
        let target = kept_files::path_on_machine(core);
        let moved =
            fs::rename(&written, &target).or_else(|_| fs::copy(&written, &target).map(drop));
        moved.with_context(|| format!("cannot write {}", core.display()))?;
        output::result(&format!("wrote {}\n", core.display()));
    }
    Ok(Tally::single_success())
}

/// Runs gdb to its end, or until this process is asked to stop. Ctrl-C is meant for gdb meanwhile.
fn run_gdb(command: &mut Command) -> std::io::Result<std::process::ExitStatus> {
    let (mut gdb, _helper) = record::stop::Helper::spawn(command)?;
    // SAFETY: SIG_IGN runs no code.
    unsafe { libc::signal(libc::SIGINT, libc::SIG_IGN) };
    while !record::stop::is_requested() {
        if let Some(status) = gdb.try_wait()? {
            return Ok(status);
        }
        std::thread::sleep(record::stop::POLL_INTERVAL);
    }
    gdb.kill()?;
    gdb.wait()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_a_time_of_the_report_or_a_function() {
        assert_eq!(place("3.204 s"), Ok(Place::Time(Duration::from_millis(3204))));
        assert_eq!(place("(*raft).step"), Ok(Place::Function("(*raft).step".to_owned())));
        assert!(place("3").is_err() && place("").is_err());
        assert_eq!([node("2"), node("n2")], [Ok(2), Ok(2)]);
        assert!(node("0").is_err() && node("leader").is_err());
    }
}
