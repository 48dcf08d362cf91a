//! Keeps the programs of clients that have moved to another leader, until their node leads again.
//!
//! Otherwise every change of the leader would start a new process for each client. With an interpreter
//! such as Node.js, these starts take most of the CPU time of a run.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Duration;

use parking_lot::Mutex;

use super::program::{Program, ReplyKind, Request, RunContext};

/// Maximum number of idle programs for one node and workload, because each takes memory.
const IDLE_MAX: usize = 8;
/// Time in which an idle program must show that its connection still works.
const STATUS_TIMEOUT: Duration = Duration::from_millis(500);
/// The operations that leave no state in a program. After any other operation, such as `acquire`, the
/// program belongs to its client.
pub(super) const STATELESS: [&str; 5] = ["read", "write", "cas", "add", "txn"];

/// The address of a node, and the name of a workload.
type Purpose = (SocketAddr, &'static str);

#[derive(Default)]
pub(super) struct IdlePrograms(Mutex<HashMap<Purpose, Vec<Program>>>);

impl std::fmt::Debug for IdlePrograms {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("IdlePrograms")
    }
}

impl IdlePrograms {
    /// Keeps a program that has no open request, or ends it if enough programs are idle.
    pub(super) fn keep(&self, purpose: Purpose, program: Program) {
        let mut all = self.0.lock();
        let idle = all.entry(purpose).or_default();
        if idle.len() < IDLE_MAX {
            idle.push(program);
        }
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }

    /// An idle program whose node still answers it. A node that was restarted meanwhile has broken the
    /// connection, and an operation on that connection would end with an unknown outcome.
    pub(super) async fn take(&self, purpose: Purpose, context: &RunContext) -> Option<Program> {
        let program = self.0.lock().get_mut(&purpose)?.pop();
        let mut program = program.filter(|program| program.is_current(context))?;
        let reply = tokio::time::timeout(STATUS_TIMEOUT, program.ask(&Request::Status)).await;
        (reply.ok()?.ok()?.kind == ReplyKind::Ok).then_some(program)
    }
}
