//! The thread that forks all nodes. A death signal is tied to the thread that forked, so this
//! thread must live as long as the nodes may.

use std::io;
use std::os::fd::OwnedFd;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use super::stub::StubPlan;
use crate::PlatformError;

type Forked = io::Result<(i32, OwnedFd)>;

/// A handle to the thread.
#[derive(Debug)]
pub(crate) struct Spawner {
    requests: SyncSender<Request>,
}

struct Request {
    plan: StubPlan,
    reply: SyncSender<Forked>,
}

impl Spawner {
    /// Starts the thread. It ends when this value is dropped, and the nodes end with it.
    /// `prepare` runs on the thread first; its result is returned.
    pub(crate) fn new<T: Send + 'static>(
        prepare: impl FnOnce() -> T + Send + 'static,
    ) -> Result<(Spawner, T), PlatformError> {
        let (result, prepared) = sync_channel(1);
        let (requests, receiver) = sync_channel(1);
        thread::Builder::new()
            .name("node-spawner".to_owned())
            .spawn(move || {
                let _ = result.send(prepare());
                serve(&receiver);
            })
            .map_err(|error| PlatformError::os("start the thread that forks nodes", error))?;
        Ok((Spawner { requests }, prepared.recv().expect("the thread sends the result")))
    }

    /// Forks a stub on the thread.
    pub(crate) fn fork(&self, plan: StubPlan) -> Result<(i32, OwnedFd), PlatformError> {
        let (reply, answer) = sync_channel(1);
        self.requests.send(Request { plan, reply }).expect("the spawner lives as long as self");
        let forked = answer.recv().expect("the spawner answers every request");
        forked.map_err(|error| PlatformError::os("fork a node", error))
    }
}

fn serve(requests: &Receiver<Request>) {
    for Request { plan, reply } in requests {
        // The receiver is gone only if the harness is about to exit.
        let _ = reply.send(plan.fork());
    }
}
