//! Facts about the machine and this build, for `run.json`.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, OnceLock};
use std::time::Instant;

use platform::own_process;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The git commit at which this library was compiled, such as `git 1a2b3c4`. In a checkout, later
/// commits that do not recompile the library leave it unchanged.
pub const COMMIT: &str = git_commit::at_compile_time!();

static PROGRAM_COMMIT: OnceLock<&str> = OnceLock::new();

/// Names the commit of the program in all results, in place of [`COMMIT`]. Call it first in `main`.
/// The commit is passed in so that a new commit recompiles only `main`, and not this library.
pub fn set_commit(commit: &'static str) {
    PROGRAM_COMMIT.get_or_init(|| commit);
}

/// The git commit of this program.
pub fn commit() -> &'static str {
    PROGRAM_COMMIT.get().unwrap_or(&COMMIT)
}

/// The text of [`version`], with the lifetime that clap needs.
pub static VERSION: LazyLock<String> =
    LazyLock::new(|| format!("{} ({})", env!("CARGO_PKG_VERSION"), commit()));

/// Whether this is a build for speed, as that of `--release` is.
pub fn is_optimised() -> bool {
    matches!(env!("BREAKWATER_OPT_LEVEL"), "2" | "3")
}

/// Package version and git commit, such as `0.2.0 (git 1a2b3c4)`.
pub fn version() -> String {
    VERSION.clone()
}

/// Cores, kernel, and the duration of an fsync in the folder of the run.
pub fn facts(folder: &Path) -> Value {
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let mut facts = json!({
        "cores": cores,
        PROCESSOR: processor(),
        "optimised": is_optimised(),
        "kernel": kernel.trim(),
        "load_average": load.split(' ').next().unwrap_or_default(),
        "fsync_median_us": fsync_median_us(folder),
    });
    record_harness(&mut facts);
    facts
}

/// The key of the processor's model in the facts about the host.
pub const PROCESSOR: &str = "processor";

/// The processor's model. Virtual machines give several models one name, so the model numbers are added.
fn processor() -> String {
    const FIELDS: [&str; 5] = ["model name", "cpu family", "model", "CPU implementer", "CPU part"];
    let text = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let fields = || text.lines().filter_map(|line| line.split_once(':'));
    let value = |wanted: &str| Some(fields().find(|(name, _)| name.trim() == wanted)?.1.trim());
    Vec::from_iter(FIELDS.into_iter().filter_map(value)).join("/")
}

/// Measures a few appends with fsync. None if the folder cannot be written.
fn fsync_median_us(folder: &Path) -> Option<u64> {
    const ROUNDS: usize = 9;
    let path = folder.join(".fsync-probe");
    let mut file = std::fs::File::create(&path).ok()?;
    let mut times = [0; ROUNDS];
    for time in &mut times {
        let began = Instant::now();
        let done = file.write_all(&[0; 256]).and_then(|()| file.sync_data());
        *time = began.elapsed().as_micros() as u64;
        done.ok()?;
    }
    std::fs::remove_file(&path).ok()?;
    times.sort_unstable();
    Some(times[ROUNDS / 2])
}

/// The variable with the name of the image in which the harness runs.
pub(crate) const HARNESS_VARIABLE: &str = "BREAKWATER_HARNESS_IMAGE";
/// The key of that image in the facts about the host.
pub const HARNESS: &str = "harness_image";

/// The container in which a harness ran.
#[derive(Serialize, Deserialize)]
pub(crate) struct HarnessImage {
    pub name: String,
    pub program: PathBuf,
    /// The container's user, such as `0:0`.
    pub user: String,
}

/// The name of the image in which this harness runs, if it is known.
pub(crate) fn own_image() -> Option<String> {
    std::env::var(HARNESS_VARIABLE).ok().filter(|name| !name.is_empty())
}

/// Adds the image of this harness to the facts about the host, if it is known.
fn record_harness(host: &mut Value) {
    let Some(name) = own_image() else { return };
    let user = format!("{}:{}", nix::unistd::geteuid(), nix::unistd::getegid());
    let image = HarnessImage { name, program: own_process::own_binary(), user };
    host[HARNESS] = serde_json::to_value(image).unwrap_or_default();
}

/// The CPU time of this process, and of its children that have ended.
pub fn cpu_time() -> std::time::Duration {
    use nix::sys::resource::{UsageWho, getrusage};
    use nix::sys::time::TimeValLike;

    let usages = [UsageWho::RUSAGE_SELF, UsageWho::RUSAGE_CHILDREN].map(getrusage);
    let times = usages.into_iter().flatten().map(|usage| usage.user_time() + usage.system_time());
    std::time::Duration::from_micros(times.map(|time| time.num_microseconds().unsigned_abs()).sum())
}

/// The CPU time of a running process and of its descendants, also of those that have ended. A process
/// that `is_left_out` does not count, and neither do its descendants.
pub fn cpu_time_of_tree(process: u32, is_left_out: fn(u32) -> bool) -> std::time::Duration {
    /// USER_HZ is 100 on all architectures that Breakwater supports.
    const MILLISECONDS_PER_TICK: u64 = 10;
    let mut ticks = 0;
    let mut processes = vec![process];
    while let Some(process) = processes.pop() {
        let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
        // The fields 14 to 17 of proc_pid_stat(5) are utime, stime, cutime and cstime.
        let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        ticks += fields.skip(11).take(4).flat_map(str::parse::<u64>).sum::<u64>();
        let children = threads(process).into_iter().flat_map(|thread| children(&thread));
        processes.extend(children.filter(|child| !is_left_out(*child)));
    }
    std::time::Duration::from_millis(ticks * MILLISECONDS_PER_TICK)
}

/// The folders in /proc of the threads of a process; empty if it has ended.
pub fn threads(process: u32) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten();
    entries.flatten().map(|entry| entry.path()).collect()
}

/// The processes that such a thread has started.
pub fn children(thread: &Path) -> Vec<u32> {
    let text = std::fs::read_to_string(thread.join("children")).unwrap_or_default();
    text.split_whitespace().flat_map(str::parse).collect()
}
