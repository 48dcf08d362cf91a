//! The replication state of a server, and pooled connections to read it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio_postgres::Row;

use super::errors::is_unsupported;
use super::session::Session;
use crate::NodeStatus;
use crate::access::Access;

/// Reads the state. The timeline of a primary is in the name of its log file (PostgreSQL, section
/// 30.6).
const READ_STATE: &str = "\
    SELECT in_recovery,
           CASE WHEN in_recovery THEN 0
                ELSE ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::bigint END,
           (CASE WHEN in_recovery
                 THEN GREATEST(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
                 ELSE pg_current_wal_flush_lsn() END - '0/0')::bigint,
           EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'),
           (SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'),
           (SELECT count(*) FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum')),
           current_setting('primary_conninfo')
      FROM pg_is_in_recovery() AS in_recovery";

/// Like `READ_STATE`, for any user of a cluster that runs already. Such a user may not see replication.
const READ_STATE_AS_ANYBODY: &str = "\
    SELECT in_recovery,
           CASE WHEN in_recovery THEN 0
                ELSE ('x' || substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8))::bit(32)::bigint END,
           (CASE WHEN in_recovery THEN pg_last_wal_replay_lsn()
                 ELSE pg_current_wal_flush_lsn() END - '0/0')::bigint,
           in_recovery, 0::bigint, 0::bigint, ''
      FROM pg_is_in_recovery() AS in_recovery";

/// The state query for a compatible server, which may have roles but not the log of PostgreSQL.
const READ_ROLE: &str = "\
    SELECT pg_is_in_recovery(), 0::bigint, 0::bigint, true, 0::bigint, 0::bigint, ''::text";

/// The state query for a compatible server without roles, which counts as a primary as long as it answers.
const READ_NOTHING: &str =
    "SELECT false, 0::bigint, 0::bigint, false, 0::bigint, 0::bigint, ''::text";

/// The queries for the state, from the one that asks most of a server to the one that asks least.
const QUERIES: [&str; 4] = [READ_STATE, READ_STATE_AS_ANYBODY, READ_ROLE, READ_NOTHING];

/// Replication state of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServerState {
    /// Whether it is a standby.
    pub(crate) is_standby: bool,
    /// Timeline, which grows with each promotion; 0 for a standby.
    pub(crate) timeline: u64,
    /// Bytes of log that it has written or received.
    pub(crate) position: u64,
    /// Whether it receives the log of a primary.
    pub(crate) is_receiving: bool,
    /// Number of standbys that receive its log.
    pub(crate) receivers: usize,
    /// Number of standbys for which commits may wait.
    pub(crate) synchronous_receivers: usize,
    /// Address at which it looks for its primary.
    pub(crate) upstream: String,
}

impl ServerState {
    pub(crate) fn status(&self) -> NodeStatus {
        let role = if self.is_standby { "standby" } else { "primary" }.to_owned();
        NodeStatus { role, ..NodeStatus::leading(!self.is_standby, self.timeline) }
    }

    /// A standby serves while it receives the primary's log.
    pub(crate) fn is_serving(&self) -> bool {
        !self.is_standby || self.is_receiving
    }

    /// Whether all `nodes` servers replicate, and synchronously if requested, as far as this one
    /// shows.
    pub(crate) fn is_ready(&self, nodes: usize, is_synchronous: bool) -> bool {
        let waits_as_asked = !is_synchronous || self.synchronous_receivers > 0;
        if self.is_standby {
            self.is_receiving
        } else {
            self.receivers + 1 == nodes && waits_as_asked
        }
    }
}

/// Queries servers, with pooled connections to each.
pub(crate) struct Observer {
    access: Access,
    /// Index of the first of [`QUERIES`] that no server has refused.
    query: AtomicUsize,
    idle: Mutex<BTreeMap<SocketAddr, Session>>,
}

impl Observer {
    pub(crate) fn new(access: Access) -> Observer {
        let query = AtomicUsize::new(usize::from(access.namespace().is_some()));
        Observer { access, query, idle: Mutex::default() }
    }

    pub(crate) fn access(&self) -> &Access {
        &self.access
    }

    /// Reads the state of a server. None if it does not answer in time.
    pub(crate) async fn read_state(
        &self,
        address: SocketAddr,
        patience: Duration,
    ) -> Option<ServerState> {
        let asked = async {
            let session = self.session(address).await.ok()?;
            let row = self.query_state(&session).await?;
            let number = |column: usize| u64::try_from(row.try_get::<_, i64>(column).ok()?).ok();
            let state = ServerState {
                is_standby: row.try_get(0).ok()?,
                timeline: number(1)?,
                position: number(2)?,
                is_receiving: row.try_get(3).ok()?,
                receivers: usize::try_from(number(4)?).ok()?,
                synchronous_receivers: usize::try_from(number(5)?).ok()?,
                upstream: row.try_get(6).ok()?,
            };
            self.keep(address, session);
            Some(state)
        };
        tokio::time::timeout(patience, asked).await.ok()?
    }

    /// Runs the first query that the server supports.
    async fn query_state(&self, session: &Session) -> Option<Row> {
        for (index, query) in QUERIES.iter().enumerate().skip(self.query.load(Ordering::Relaxed)) {
            match session.query_typed_one(query, &[]).await {
                Err(error) if is_unsupported(&error) => {}
                row => {
                    self.query.fetch_max(index, Ordering::Relaxed);
                    return row.ok();
                }
            }
        }
        None
    }

    /// Executes a command.
    pub(crate) async fn command(
        &self,
        address: SocketAddr,
        command: &str,
        patience: Duration,
    ) -> Result<(), String> {
        let asked = async {
            let session = self.session(address).await?;
            session.batch_execute(command).await?;
            self.keep(address, session);
            Ok::<(), tokio_postgres::Error>(())
        };
        match tokio::time::timeout(patience, asked).await {
            Ok(done) => done.map_err(|error| platform::output::format_error_chain(&error)),
            Err(_) => Err(format!("no answer in {patience:?}")),
        }
    }

    /// An idle connection, or a new one.
    pub(crate) async fn session(
        &self,
        address: SocketAddr,
    ) -> Result<Session, tokio_postgres::Error> {
        let idle = self.idle.lock().remove(&address);
        match idle.filter(|session| !session.is_closed()) {
            Some(session) => Ok(session),
            None => Session::open(&self.access, address).await,
        }
    }

    fn keep(&self, address: SocketAddr, session: Session) {
        self.idle.lock().insert(address, session);
    }
}
