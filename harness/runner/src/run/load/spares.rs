//! The limits within which a client sends operations beside those that hang. Pure.
//!
//! ```text
//! due    | | | | | | | | | | | | | | | | | | | | | | | | | |
//! sent   | | | |           |           |           | | | | |
//!        burst, unanswered  probes                  an answer ends the probing
//! ```
//!
//! Reads and writes have separate limits, so writes that hang never hold up a read. The limits hardly depend
//! on the timeout, so the metrics do not either.

use std::time::Duration;

use check::promise::Part;
use systems::ReadMode;
use systems::setup::processes::lacks_room_for_spares;
use workloads::checker::Guarantee;
use workloads::history::effect::continues_session;
use workloads::workload::{Expectation, Interface};

use crate::run::load_source;
use crate::run::prepare::resolved::ResolvedRun;
use crate::run::spec::{SpareClients, World};

/// The limit on one client's reads, or on its writes.
#[derive(Debug, Clone, Copy)]
pub(super) struct InFlightLimit {
    /// The number of operations that may be unanswered before the client only sends probes.
    pub(super) burst: usize,
    pub(super) open_max: usize,
    /// Minimum time between two probes.
    pub(super) probe_gap: Duration,
    /// Whether an operation that timed out still counts as unanswered, because each costs something: a
    /// process, or time of the checker.
    pub(super) counts_timeouts: bool,
}

const fn costly(burst: usize, open_max: usize, probe_gap_ms: u64) -> InFlightLimit {
    InFlightLimit {
        burst,
        open_max,
        probe_gap: Duration::from_millis(probe_gap_ms),
        counts_timeouts: true,
    }
}

/// For clients that are only a connection. An unanswered read costs the checker nothing.
const CHEAP_READS: InFlightLimit = InFlightLimit { counts_timeouts: false, ..costly(26, 32, 250) };
const CHEAP_WRITES: InFlightLimit = costly(10, 16, 500);
/// The number of clients up to which the allowances for cheap clients apply in full. More clients get less each, which
/// keeps a run below the usual limit of 1,024 open files.
const CHEAP_CLIENTS: usize = 15;
/// For clients that are a process, or that need one on the server.
const COSTLY: InFlightLimit = costly(2, 7, 1000);
/// For checkers that search the orders of open writes, whose time can double with each write.
const SEARCHED_WRITES: InFlightLimit = costly(1, 6, 1000);
/// Maximum rate of one client with extra clients. Such a client generates even the operations that it drops.
const RATE_MAX: f64 = 1000.0;

/// The limits of the clients of one workload.
#[derive(Debug, Clone, Copy)]
pub(super) struct Spares {
    pub(super) reads: InFlightLimit,
    pub(super) writes: InFlightLimit,
    pub(super) timeout: Duration,
    /// In a simulation a process costs much real time to start, but usually no virtual time.
    pub(super) open_on_demand: bool,
}

impl Spares {
    /// None if each client has one open operation at a time.
    pub(super) fn of(run: &ResolvedRun, part: &Part, has_cheap_clients: bool) -> Option<Spares> {
        let spec = &run.spec;
        let rate = spec.rate / part.clients.workers().len() as f64;
        let has_spares = spec.spares == SpareClients::Auto
            && spec.concurrency == 0
            && (rate > 0.0 && rate <= RATE_MAX)
            && !run.setup.as_ref().is_some_and(lacks_room_for_spares)
            // Its generator may count on one open operation for each worker.
            && !load_source::is_added(part.workload)
            && !holds_session(part)
&& copes_with_open_writes(part);
        let scaled = |cheap: InFlightLimit| {
            let scale = |count: usize| count * CHEAP_CLIENTS / run.concurrency.max(CHEAP_CLIENTS);
            let scaled = InFlightLimit {
                burst: scale(cheap.burst),
                open_max: scale(cheap.open_max),
                ..cheap
            };
            if has_cheap_clients && scaled.open_max > COSTLY.open_max { scaled } else { COSTLY }
        };
        let writes = if is_searched(part) { SEARCHED_WRITES } else { scaled(CHEAP_WRITES) };
        let open_on_demand = spec.world == World::Sealed && !has_cheap_clients;
        has_spares.then(|| Spares {
            open_on_demand,
            ..Spares::new(scaled(CHEAP_READS), writes, run.operation_time_limits().running)
        })
    }

    /// Spreads the probes over the timeout, so that a process is free for each.
    pub(super) fn new(reads: InFlightLimit, writes: InFlightLimit, timeout: Duration) -> Spares {
        let spread = |it: InFlightLimit| InFlightLimit {
            probe_gap: it.probe_gap.max(timeout / (it.open_max - it.burst) as u32),
            ..it
        };
        Spares { reads: spread(reads), writes: spread(writes), timeout, open_on_demand: false }
    }
}

/// Whether an operation builds on the earlier operations of its client, or is checked against them.
fn holds_session(part: &Part) -> bool {
    let is_of_process = |&Expectation { model, property }: &Expectation| {
        Guarantee::ALL.iter().any(|guarantee| guarantee.name() == property)
            || property == "sequential" && model != "sequential"
    };
    part.promise.read_mode == ReadMode::Local
        || part.workload.interface == Interface::LockSet
        || part.workload.required.iter().any(|f| continues_session(f))
        || part.expectations().iter().any(is_of_process)
}

/// Whether the workload's checker copes with many open writes. A node that stalls collects about 20 open writes to a
/// key. If the state depends on their order, as in `kv-append`, the search for that order does not finish.
fn copes_with_open_writes(part: &Part) -> bool {
    const MODELS: [&str; 5] = ["register", "cas-register", "kv", "set-full", "unordered-queue"];
    part.expectations().iter().all(|it| it.property != "linearizable" || MODELS.contains(&it.model))
}

/// Whether the checker must search for the order of writes. The built-in workloads of the model `register` write each
/// value once, which decides the order.
fn is_searched(part: &Part) -> bool {
    let is_search = |it: &Expectation| it.property == "linearizable" && it.model != "register";
    !part.workload.is_built_in() || part.expectations().iter().any(is_search)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::RunSpec;

    fn write_burst(options: &str) -> Option<usize> {
        let run = ResolvedRun::resolve(RunSpec::from_words(options.split(' ')).unwrap()).unwrap();
        Spares::of(&run, run.first(), true).map(|spares| spares.writes.burst)
    }

    #[test]
    fn sessions_and_a_given_number_of_clients_have_no_spares() {
        for options in [
            "--concurrency=15",
            "--rate=0",
            "--read-mode=local",
            "--setup=sessions=60",
            "--workload=session",
            "--workload=lock",
            "--workload=lock-set",
            "--workload=log",
            "--workload=kv-append",
            "--workload=multi-register",
            "--workload=watch",
        ] {
            assert_eq!(write_burst(options), None, "{options}");
        }
    }

    #[test]
    fn a_checker_that_searches_gets_few_open_writes() {
        assert_eq!(write_burst("--workload=register"), Some(CHEAP_WRITES.burst));
        assert_eq!(write_burst("--workload=cas-register"), Some(1));
    }
}
