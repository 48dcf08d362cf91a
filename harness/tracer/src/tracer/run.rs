//! Runs a world in a process of its own, because a process cannot leave its namespaces again.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::{Duration, Instant};

use ::record::stop::{self, Reaction};
use nix::fcntl::OFlag;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::personality::{self, Persona};
use nix::sys::signal::{Signal, kill};

use nix::unistd::{ForkResult, Pid, fork, pipe2, setpgid};
use serde::{Deserialize, Serialize};

use crate::api::node_data::wait;
use crate::ptrace::{signals, switches};
use crate::record::cache::Cache;
use crate::tracer::world::World;
use crate::{Fingerprint, FixedPlaces, IMAGES, NodeData, Outcome, Setup, WorldError, WorldOptions};

/// Interval at which a request to stop is polled for, in milliseconds.
const LOOK: u16 = 200;

/// Real time that a world gets to end in order after the user has stopped it.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
/// Time that the tracer gets to save the logs after an abort.
const ABORT_TIMEOUT: Duration = Duration::from_secs(5);

/// An error in the form in which the tracer process sends it to its parent.
#[derive(Serialize, Deserialize)]
struct Failure {
    is_enclosure: bool,
    text: String,
}

/// Runs a world until its first program has ended. Must be called while the process has one thread.
///
/// A request to stop goes to the first program as SIGINT. A second one aborts the world, and so does
/// the end of [`STOP_TIMEOUT`].
///
/// # Errors
/// Fails if the machine does not allow such a world, or if the world cannot go on.
pub fn trace_world(options: WorldOptions, setup: Setup) -> Result<(Outcome, NodeData), WorldError> {
    trace_world_while(options, setup, &mut || {})
}

/// Like [`trace_world`], but calls `meanwhile` several times a second, because the caller can have no other thread.
///
/// # Errors
/// Fails as [`trace_world`] does.
pub fn trace_world_while(
    options: WorldOptions,
    setup: Setup,
    meanwhile: &mut dyn FnMut(),
) -> Result<(Outcome, NodeData), WorldError> {
    let failed =
        |what| move |errno: nix::errno::Errno| WorldError::Start { what, source: errno.into() };
    check_personality()?;
    let (answer, answers) = pipe2(OFlag::O_CLOEXEC).map_err(failed("make a pipe"))?;
    let (requests, request) = pipe2(OFlag::O_CLOEXEC).map_err(failed("make a pipe"))?;
    let _reaction = stop::react(Reaction::PassOn);
    // SAFETY: this process has one thread.
    match unsafe { fork() }.map_err(failed("fork the tracer"))? {
        ForkResult::Child => {
            drop((answer, request));
            let status = be_tracer(options, &setup, answers.into(), requests.into());
            // SAFETY: ends this process without running anything of its parent.
            unsafe { libc::_exit(status) }
        }
        ForkResult::Parent { child } => {
            drop((answers, requests));
            let mut data = NodeData { tracer: Some(child), request: request.into() };
            let text = read(answer.into(), child, meanwhile);
            let text =
                text.map_err(|source| WorldError::Start { what: "read from the tracer", source })?;
            let ended: Result<Outcome, Failure> = serde_json::from_slice(&text).map_err(|_| {
                let status = data.tracer.take().map(wait);
                WorldError::Tracer(format!("the tracer ended without a result: {status:?}"))
            })?;
            let outcome = ended.map_err(|Failure { is_enclosure, text }| {
                if is_enclosure { WorldError::Forbidden(text) } else { WorldError::Tracer(text) }
            })?;
            Ok((with_fingerprint(outcome, &setup.fixed_places.unwrap_or_default()), data))
        }
    }
}

/// Runs the world, answers with a line of JSON, and waits for a request to copy the data of the
/// nodes. Returns the number of the error with which that failed, or 0.
fn be_tracer(options: WorldOptions, setup: &Setup, mut answers: File, mut requests: File) -> i32 {
    let _ = nix::sys::prctl::set_pdeathsig(Signal::SIGKILL);
    // A signal from the terminal comes from the parent only.
    let _ = setpgid(Pid::from_raw(0), Pid::from_raw(0));
    signals::listen_for_abort();
    let core = switches::claim_core();
    switches::make_cheap();
    let mut world = None;
    let ended = World::new(options, setup).and_then(|new| world.insert(new).run(setup.branch));
    drop(core);
    // After a failure or a spin, threads are left. They end with the tracer.
    let holds_data = ended.as_ref().is_ok_and(|outcome| outcome.spin.is_none());
    let ended = ended.map_err(|error| Failure {
        is_enclosure: matches!(error, WorldError::Enclosure { .. }),
        text: error.to_string(),
    });
    let mut text = serde_json::to_vec(&ended).unwrap_or_default();
    text.push(b'\n');
    let _ = answers.write_all(&text);
    match world.filter(|world| holds_data && !world.options.keeps_data) {
        Some(world) if requests.read_exact(&mut [0]).is_ok() => {
            let saved = world.enclosure.save(true);
            saved.err().map_or(0, |error| error.raw_os_error().unwrap_or(libc::EIO))
        }
        _ => 0,
    }
}

/// Refuses a machine on which programs cannot have fixed addresses.
fn check_personality() -> Result<(), WorldError> {
    let tried = personality::set(Persona::ADDR_NO_RANDOMIZE).and_then(personality::set);
    tried.map(drop).map_err(|errno| {
        WorldError::Forbidden(format!(
            "cannot turn off address randomisation with personality(2): {errno}\n\
             hint: simulation in a container needs the seccomp profile Unconfined"
        ))
    })
}

/// Hashes the files that the tracer has listed. The tracer itself could see them only as the simulation changed them.
fn with_fingerprint(mut outcome: Outcome, places: &FixedPlaces) -> Outcome {
    let cache = Cache::open();
    let outside = |path: &Path| places.outside(path);
    outcome.ended.fingerprint.move_files(outside);
    outcome.files.move_files(outside);
    // An image has a digest of its own.
    let code = outcome.ended.fingerprint.code.keys().filter(|path| !path.starts_with(IMAGES));
    outcome.ended.fingerprint = Fingerprint::capture(code, &cache);
    outcome.files = outcome.files.reread(&cache);
    outcome
}

/// Reads the line that the tracer writes, and passes signals on to it meanwhile.
fn read(mut answer: File, tracer: Pid, meanwhile: &mut dyn FnMut()) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let mut passed_on = 0;
    let mut stopped: Option<Instant> = None;
    let mut aborted: Option<Instant> = None;
    loop {
        if aborted.is_some_and(|since| since.elapsed() > ABORT_TIMEOUT) {
            let _ = kill(tracer, Signal::SIGKILL);
        }
        meanwhile();
        if stop::is_by_user() {
            stopped.get_or_insert_with(Instant::now);
        }
        let is_overdue = stopped.is_some_and(|since| since.elapsed() > STOP_TIMEOUT);
        if passed_on < stop::requests().max(if is_overdue { 2 } else { 0 }) {
            passed_on += 1;
            let signal = if passed_on == 1 {
                Signal::SIGINT
            } else {
                aborted.get_or_insert_with(Instant::now);
                signals::ABORT
            };
            // The tracer may have ended.
            let _ = kill(tracer, signal);
        }
        let mut polled = [PollFd::new(answer.as_fd(), PollFlags::POLLIN)];
        if !matches!(poll(&mut polled, PollTimeout::from(LOOK)), Ok(1..)) {
            continue;
        }
        let mut part = [0; 64 << 10];
        match answer.read(&mut part)? {
            0 => return Ok(text),
            count => text.extend_from_slice(&part[..count]),
        }
        if text.ends_with(b"\n") {
            return Ok(text);
        }
    }
}
