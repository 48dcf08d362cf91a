//! The setup parameters of the Breakwater store with real processes.

use std::time::Duration;

use workloads::workload::Interface;

use super::{Setup, SetupSpec};

parameters! {
    pub,
    ADDED_GROUPS, "added-groups", "groups that are added while clients write", [0], [1, 4];
    MOVED, "moved", "do all nodes start at new addresses, after a change of members? (0 or 1)", [0], [1];
    VISITORS, "visitors", "short-lived clients per second, each of which writes once in a new \
                           session", [0], [5, 40];
    VALUE_BYTES, "value-bytes", "bytes that each short-lived client writes", [100], [10_000, 200_000];
    KEPT_LOCKS, "kept-locks", "locks whose holders know one node only", [0], [3];
    IDLE, "idle-connections", "connections to each node whose clients send one byte and then stall", [0], [100];
    SILENT, "silent-readers", "clients of each node that never read their replies", [0], [2];
    MEMORY, "memory", "MiB of memory that a node may use; 0: no limit", [0], [700];
    CONNECTIONS, "connections", "connections that a node allows", [4_096], [80];
    REQUESTS, "requests", "requests that a node works on at once", [4_096], [128];
    #[per_node] SESSIONS, "sessions", "sessions that are remembered", [10_000], [60, 200];
    #[per_node] TICK_MS, "tick-ms", "time between ticks", [50], [20, 100];
    #[per_node] SNAPSHOT_ENTRIES, "snapshot-entries", "entries between snapshots; 0: as --snapshot-entries", [0], [100, 1_000];
}

/// The default of `--snapshot-entries` for the store. A default run takes about 25 snapshots, and the
/// nodes that its long partition cuts off need one to catch up.
pub const SMALL_LOG: u64 = 300;
/// The store's client sends the first keep-alive of a session at this age. Before that, the store may expire
/// the session for any new one.
pub(crate) const FIRST_KEEP_ALIVE: Duration = Duration::from_secs(5);
/// Room for the sessions without a keep-alive, such as those of spare clients.
const SHORT_SESSIONS: u64 = 50;

/// A limit on sessions at which the store has to expire abandoned sessions, but refuses no client: it has room
/// for all sessions that the `clients` can keep alive during `time`. `None` if the store's own limit is lower.
pub fn session_limit(clients: usize, time: Duration) -> Option<u64> {
    let kept = clients as u64 * (1 + time.as_secs() / FIRST_KEEP_ALIVE.as_secs());
    Some(kept + SHORT_SESSIONS).filter(|limit| *limit < SESSIONS.plain[0])
}

/// The store keeps the session of a client that has gone for a minute, which it counts in steps of
/// ten seconds.
const SESSION_EXPIRY: Duration = Duration::from_secs(70);

/// The time for which a store with this setup may rightly refuse new clients. Each operation of
/// unknown outcome leaves a session behind, and these can take all of a small number.
pub fn refusal_time(setup: &Setup) -> Duration {
    let is_small = setup.min_value(&SESSIONS).is_some_and(|least| least < SESSIONS.plain[0]);
    if is_small { SESSION_EXPIRY } else { Duration::ZERO }
}

/// Whether a store with this setup has too few sessions or connections for extra clients.
pub fn lacks_room_for_spares(setup: &Setup) -> bool {
    let is_small =
        |limit: &&super::Parameter| setup.min_value(limit).is_some_and(|it| it < limit.plain[0]);
    [&SESSIONS, &CONNECTIONS].iter().any(is_small)
}

/// Whether idle clients take all connections that a node allows, so that no admin command reaches it.
pub fn locks_out_operators(setup: &Setup) -> bool {
    setup.get(&IDLE) >= setup.get(&CONNECTIONS)
}

/// Whether this error of the store says that all its sessions are taken.
pub fn is_refusal_of_sessions(error: &str) -> bool {
    error.contains(" sessions are open")
}

/// Draws the setup of a run with a workload of this interface.
pub fn draw(seed: u64, spec: &SetupSpec, interface: Interface) -> Setup {
    set_dependent_parameters(Setup::from_seed(PARAMETERS, spec, seed), interface)
}

/// Lifts limits of sessions and connections that this number of `clients` would use up by themselves. Some of them
/// could then never be served.
pub fn make_room(setup: &mut Setup, clients: usize) {
    for limit in [&SESSIONS, &CONNECTIONS] {
        if setup.min_value(limit).is_some_and(|least| least < 2 * clients as u64) {
            setup.set(limit, limit.plain[0]);
        }
    }
}

/// Sets the parameters that depend on others or on the workload.
pub fn set_dependent_parameters(mut setup: Setup, interface: Interface) -> Setup {
    let of_single_keys = [Interface::Register, Interface::SizedRegister, Interface::KeyValue];
    if !of_single_keys.contains(&interface) {
        // Scans, watches and transactions need all keys in one group.
        setup.set(&ADDED_GROUPS, 0);
        // They would also see the writes of another client.
        setup.set(&super::etcd::FILLER, 0);
    }
    if setup.get(&MEMORY) > 0 {
        // Nodes keep the log since the last snapshot in memory. The other uses grow with the values.
        setup.set(&SNAPSHOT_ENTRIES, 100);
        setup.set(&VALUE_BYTES, 200_000);
    }
    setup
}
