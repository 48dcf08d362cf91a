//! Runs a world in a process of its own, because a process cannot leave its namespaces again.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::personality::{self, Persona};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, fork, pipe, setpgid};
use serde::{Deserialize, Serialize};

use crate::ptrace::{signals, switches};
use crate::record::cache::Cache;
use crate::tracer::world::World;
use crate::{Fingerprint, IMAGES, Outcome, Setup, WorldError, WorldOptions};

/// Time between two looks for a request to stop, in milliseconds.
const LOOK: u16 = 200;

/// A second request to stop after this time ends the world at once.
const REPEATED: Duration = Duration::from_millis(500);
/// Time in which the tracer then has to save the logs.
const ABORT_TIMEOUT: Duration = Duration::from_secs(5);

/// An error, on its way from the process of the tracer.
#[derive(Serialize, Deserialize)]
struct Failure {
    is_enclosure: bool,
    text: String,
}

/// Runs a world until its first program has ended. Must be called while the process has one thread.
///
/// SIGINT, SIGTERM and SIGHUP go to the first program as SIGINT. A second one, at least half a
/// second after the first, aborts the world.
///
/// # Errors
/// Fails if the machine does not allow such a world, or if the world cannot go on.
pub fn run_world(options: WorldOptions, setup: Setup) -> Result<Outcome, WorldError> {
    let failed =
        |what| move |errno: nix::errno::Errno| WorldError::Start { what, source: errno.into() };
    check_personality()?;
    let (answer, answers) = pipe().map_err(failed("make a pipe"))?;
    let before = signals::listen();
    // SAFETY: this process has one thread.
    match unsafe { fork() }.map_err(failed("fork the tracer"))? {
        ForkResult::Child => {
            drop(answer);
            let _ = nix::sys::prctl::set_pdeathsig(Signal::SIGKILL);
            // A signal from the terminal comes from the parent only.
            let _ = setpgid(Pid::from_raw(0), Pid::from_raw(0));
            signals::listen_for_abort();
            let _core = switches::claim_core();
            switches::make_cheap();
            let ended = World::new(options, &setup).and_then(|world| world.run(setup.branch));
            let ended = ended.map_err(|error| Failure {
                is_enclosure: matches!(error, WorldError::Enclosure { .. }),
                text: error.to_string(),
            });
            let text = serde_json::to_vec(&ended).unwrap_or_default();
            let _ = File::from(answers).write_all(&text);
            // SAFETY: ends this process without running anything of its parent.
            unsafe { libc::_exit(0) }
        }
        ForkResult::Parent { child } => {
            drop(answers);
            let text = read(answer.into(), child);
            let status = waitpid(child, None);
            signals::restore(before);
            let text =
                text.map_err(|source| WorldError::Start { what: "read from the tracer", source })?;
            let status = status.map_err(failed("wait for the tracer"))?;
            let ended: Result<Outcome, Failure> = serde_json::from_slice(&text).map_err(|_| {
                WorldError::Tracer(format!("the tracer ended without a result: {status:?}"))
            })?;
            ended.map(with_fingerprint).map_err(|Failure { is_enclosure, text }| {
                if is_enclosure { WorldError::Forbidden(text) } else { WorldError::Tracer(text) }
            })
        }
    }
}

/// Refuses a machine on which programs cannot have fixed addresses.
fn check_personality() -> Result<(), WorldError> {
    let tried = personality::set(Persona::ADDR_NO_RANDOMIZE).and_then(personality::set);
    tried.map(drop).map_err(|errno| {
        WorldError::Forbidden(format!(
            "turn off random addresses with personality(2): {errno}\n\
             hint: a sealed world in a container needs the seccomp profile Unconfined"
        ))
    })
}

/// Looks at the files that the tracer has named. It could see them only as the world has left them.
fn with_fingerprint(mut outcome: Outcome) -> Outcome {
    let cache = Cache::open();
    // An image has a digest of its own.
    let code = outcome.ended.fingerprint.code.keys().filter(|path| !path.starts_with(IMAGES));
    outcome.ended.fingerprint = Fingerprint::now(code, &cache);
    outcome.files = outcome.files.now(&cache);
    outcome
}

/// Reads everything that the tracer writes, and passes signals on to it meanwhile.
fn read(mut answer: File, tracer: Pid) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    let mut requested: Option<Instant> = None;
    let mut aborted: Option<Instant> = None;
    loop {
        if aborted.is_some_and(|since| since.elapsed() > ABORT_TIMEOUT) {
            let _ = kill(tracer, Signal::SIGKILL);
        }
        if signals::stop_was_requested() {
            let signal = match requested {
                Some(first) if first.elapsed() > REPEATED => {
                    aborted.get_or_insert_with(Instant::now);
                    signals::ABORT
                }
                _ => Signal::SIGINT,
            };
            requested.get_or_insert_with(Instant::now);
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
    }
}
