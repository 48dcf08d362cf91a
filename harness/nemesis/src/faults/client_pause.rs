//! `client-pause`: clients that stop in the middle of an operation and continue later.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use workloads::plural::format_count;

use crate::context::{FaultContext, Installed, Observation, PROBE_PATIENCE, Skipped};
use crate::fault::{ActiveFault, Fault, FaultKind, Requirement};
use crate::pausable::{Observed, PausableClient};
use crate::record::FaultRecord;

/// Paused clients.
pub(crate) const CLIENT_PAUSE: FaultKind = FaultKind {
    name: "client-pause",
    about: "Stops clients in the middle of their operations, as a garbage collector does, and \
            continues them as if no time had passed. Finds locks and leases that no longer protect \
            anything after they ended.",
    help: "\
How: the harness stops some of its own clients at any moment: one, half of them, or all but one. \
A stopped client sends nothing, does not renew its lease, and does not see arriving messages. The \
pause does not count against --operation-timeout.
Evidence: every stopped client tries to continue and cannot, completes no operation, and succeeds \
after the pause. The record has the number of clients that were in the middle of an operation.
Finds: writes under a lock whose lease has expired (workload lock-set). A lock service alone \
cannot prevent them: the protected resource must refuse them, by fencing tokens or by a condition \
on the lock. Leases last 1 or 2 s, so the fault should last longer: --interval 7s or more.
Nodes keep running, so a quorum is always left. Works together with every other fault, on every \
system.",
    nodes_min: 1,
    forgets: false,
    requirements: &[Requirement::Clients],
    variants: |_| {
        // Half is listed twice: it leaves many holders of locks, and other clients that want them.
        [Share::Half, Share::One, Share::Half, Share::AllButOne]
            .map(|share| Arc::new(ClientPause { share }) as Arc<dyn Fault>)
            .into()
    },
};

/// The interval at which the state of the clients is polled.
const LOOK_AGAIN: Duration = Duration::from_millis(2);

/// The share of the clients that is paused.
#[derive(Debug, Clone, Copy)]
enum Share {
    One,
    Half,
    AllButOne,
}

#[derive(Debug)]
struct ClientPause {
    share: Share,
}

impl Fault for ClientPause {
    fn variant(&self) -> String {
        match self.share {
            Share::One => "one",
            Share::Half => "half",
            Share::AllButOne => "all but one",
        }
        .to_owned()
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        record.description = format!("client-pause: {}", self.variant());
        let clients = context.control.clients();
        if clients.is_empty() {
            return Err(Skipped::new("there are no clients that can be stopped"));
        }
        let all = clients.len();
        let number = match self.share {
            Share::One => 1,
            Share::Half => all.div_ceil(2),
            Share::AllButOne => (all - 1).max(1),
        };
        let mut chosen: Vec<usize> = (0..all).collect();
        chosen.shuffle(rng);
        chosen.truncate(number);
        chosen.sort_unstable();
        record.description =
            format!("client-pause: {number} of {}", format_count(all as u64, "client"));
        record.parameters = json!({ "share": self.variant(), "clients": chosen });
        let stopped: Vec<PausableClient> =
            chosen.iter().map(|&number| clients.client(number)).collect();
        stopped.iter().for_each(PausableClient::stop);
        let are_held = all_seen(&stopped, |client| client.is_held);
        record.installed_time = Some(context.now());
        let then: Vec<Observed> = stopped.iter().map(PausableClient::observe).collect();
        let busy = then.iter().filter(|client| client.is_busy).count();
        let evidence = json!({ "stopped": number, "in_the_middle_of_an_operation": busy });
        let seen = if are_held {
            Observation::Confirmed {
                evidence,
                summary: format!(
                    "{} confirmed as paused, {busy} in the middle of an operation",
                    format_count(number as u64, "client")
                ),
            }
        } else {
            Observation::Unconfirmed { reason: "not every client stopped".to_owned(), evidence }
        };
        Ok(Installed::new(StoppedClients { stopped, then }, seen, true))
    }
}

/// Waits until all clients are in the wanted state. Returns whether that happened in time.
fn all_seen(clients: &[PausableClient], wanted: impl Fn(Observed) -> bool) -> bool {
    let began = Instant::now();
    while !clients.iter().all(|client| wanted(client.observe())) {
        if began.elapsed() > PROBE_PATIENCE {
            return false;
        }
        std::thread::sleep(LOOK_AGAIN);
    }
    true
}

/// Paused clients, with the state that each had when it stopped.
struct StoppedClients {
    stopped: Vec<PausableClient>,
    then: Vec<Observed>,
}

impl ActiveFault for StoppedClients {
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let before = self.stopped.iter().zip(&self.then);
        let moved = before.filter(|(client, then)| client.observe().ended != then.ended).count();
        self.stopped.iter().for_each(PausableClient::resume);
        record.healed_time = Some(context.now());
        let began = Instant::now();
        let go_on = all_seen(&self.stopped, |client| !client.is_held);
        let evidence = json!({
            "ended_operations_while_stopped": moved,
            "went_on_within_ms": began.elapsed().as_millis() as u64,
        });
        let clients = format_count(self.stopped.len() as u64, "client");
        if moved == 0 && go_on {
            Observation::Confirmed { evidence, summary: format!("{clients} resumed") }
        } else {
            let reason = format!("{moved} of {clients} completed operations while stopped");
            Observation::Unconfirmed { reason, evidence }
        }
    }
}
