//! The harness's side of `$ANTITHESIS_STOP_FAULTS SECONDS`.

use std::fs::{self, Permissions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::service::StopFaults;

const REQUEST_BYTES_MAX: u64 = 64;
/// Maximum length of a requested fault-free period: longer than every run.
const LENGTH_MAX: Duration = Duration::from_secs(365 * 86_400);

#[derive(Default)]
pub(super) struct StopRequests {
    socket: OnceLock<PathBuf>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    until: Option<Instant>,
    /// None until the load begins.
    handler: Option<StopFaults>,
}

impl StopRequests {
    /// Takes requests at this path too.
    pub(super) fn listen(self: &Arc<Self>, path: &Path) -> io::Result<()> {
        let first = self.socket.get_or_init(|| path.to_owned());
        if first != path {
            return fs::hard_link(first, path);
        }
        let listener = UnixListener::bind(path)?;
        fs::set_permissions(path, Permissions::from_mode(0o666))?;
        let requests = self.clone();
        let accept = move || {
            for stream in listener.incoming().map_while(Result::ok) {
                // A caller may be paused. Its thread ends with its container at the latest.
                let requests = requests.clone();
                std::thread::spawn(move || requests.answer(&stream));
            }
        };
        std::thread::Builder::new().name("stop-faults".to_owned()).spawn(accept).map(drop)
    }

    /// The handler also gets the requests that were made during the set-up.
    pub(super) fn handle_with(&self, handler: StopFaults) {
        let mut state = self.state.lock();
        if let Some(until) = state.until {
            handler(until);
        }
        state.handler = Some(handler);
    }

    fn answer(&self, mut stream: &UnixStream) -> io::Result<()> {
        let mut request = Vec::new();
        BufReader::new(stream.take(REQUEST_BYTES_MAX)).read_until(0, &mut request)?;
        let seconds = String::from_utf8_lossy(&request).trim_end_matches('\0').trim().parse().ok();
        let answer = match seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok()) {
            None => "usage: $ANTITHESIS_STOP_FAULTS SECONDS\n",
            // The second call lets the period count from the heal.
            Some(length) if self.stop_for(length) && self.stop_for(length) => "ok",
            Some(_) => "stop-faults: a fault could not be healed\n",
        };
        stream.write_all(answer.as_bytes())
    }

    fn stop_for(&self, length: Duration) -> bool {
        let until = Instant::now() + length.min(LENGTH_MAX);
        let mut state = self.state.lock();
        state.until = state.until.max(Some(until));
        let handler = state.handler.clone();
        drop(state);
        handler.is_none_or(|handler| handler(until))
    }
}
