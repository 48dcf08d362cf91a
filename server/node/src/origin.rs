//! Stops a node that has founded a second cluster in the place of an older one.
//!
//! A member that lost its data can found a cluster while the other members are down: on request, or
//! together with other first members that lost theirs. The members of the older cluster dial it when
//! they return. The node takes its own cluster for the second one if all of these records agree:
//!
//! - it began its cluster with an empty directory, and no node has joined that cluster. So a cluster
//!   that has grown never stops, nor does one that `restore` or `recover` made;
//! - the caller's cluster has a voter with this node's id, and the caller has met that voter at this
//!   address. A wrong address in `--peers` or in a change of members is therefore not enough;
//! - the caller is not among this node's founders. The caller's cluster then has a member that this
//!   one lacks, so two clusters never stop each other.
//!
//! Other clusters with the same name only refuse each other, because no record says which is older.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use server_core::cluster_id::ClusterId;
use server_core::types::NodeId;
use tokio::sync::watch;

use crate::data_dir::{DataDirError, OriginFile};

/// What a node knows about the age of its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Age {
    /// The node began its cluster with an empty directory, and no node has joined.
    New,
    /// A member of an older cluster has called the node.
    Second,
    /// The cluster has grown, or began in another way.
    #[default]
    Established,
}

/// A call of a peer that uses this cluster's name.
#[derive(Debug, Clone)]
pub(crate) struct Call {
    pub(crate) from: NodeId,
    pub(crate) cluster: ClusterId,
    /// Has the caller met a voter with this node's id at this node's address?
    pub(crate) had_voter_here: bool,
}

/// This node has founded a second cluster, and must not serve.
#[derive(Debug, thiserror::Error)]
#[error(
    "an older cluster has this node as a voter, so the node has lost its data and founded a second \
     cluster; it serves no more\n\
     hint: remove the node from the older cluster (`ctl member remove`), start it with --join and an \
     empty directory, and add it again{}",
    .marker.as_ref().map_or_else(String::new, |marker| format!(
        "; `recover` can read the second cluster's keys from the present directory; to keep the \
         second cluster instead, stop the older one for good and delete {}",
        marker.display()
    ))
)]
pub struct SecondCluster {
    marker: Option<PathBuf>,
}

/// The age of this node's cluster.
#[derive(Debug, Default)]
pub struct Origin {
    age: watch::Sender<Age>,
    /// None if the node has no data directory. Locked for each change of the age.
    file: Mutex<Option<OriginFile>>,
}

impl Origin {
    pub(crate) fn new(age: Age, file: Option<OriginFile>) -> Origin {
        Origin { age: watch::Sender::new(age), file: Mutex::new(file) }
    }

    pub(crate) fn is_new(&self) -> bool {
        *self.age.borrow() == Age::New
    }

    /// Records that a node has joined this cluster. Blocks on disk I/O.
    pub(crate) fn record_growth(&self) -> Result<(), DataDirError> {
        self.leave_new(Age::Established)
    }

    /// Records a call, if it shows that the cluster `own` is a second one. Blocks on disk I/O.
    pub(crate) fn record_call(&self, own: &ClusterId, call: &Call) -> Result<(), DataDirError> {
        let is_older = own.is_foreign_to(&call.cluster)
            && call.had_voter_here
            && !own.founders.contains_key(&call.from.0);
        if is_older && self.is_new() {
            let Call { from, cluster, .. } = call;
            tracing::warn!("node {from} of cluster {cluster} has this node as a voter");
            self.leave_new(Age::Second)?;
        }
        Ok(())
    }

    /// Changes the age of a new cluster. The change holds in this process even if it cannot be stored.
    fn leave_new(&self, age: Age) -> Result<(), DataDirError> {
        let file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.is_new() {
            return Ok(());
        }
        let stored = file.as_ref().map_or(Ok(()), |file| file.write(age));
        self.age.send_replace(age);
        stored
    }

    /// Fails if this node has founded a second cluster.
    #[cfg(any(test, feature = "rocksdb"))]
    pub(crate) fn check(&self) -> Result<(), SecondCluster> {
        if *self.age.borrow() == Age::Second { Err(self.error()) } else { Ok(()) }
    }

    /// Returns when this node is known to have founded a second cluster.
    pub(crate) async fn wait_until_second(&self) -> SecondCluster {
        // `self` holds the sender, so this cannot fail.
        let _ = self.age.subscribe().wait_for(|age| *age == Age::Second).await;
        self.error()
    }

    fn error(&self) -> SecondCluster {
        let file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        SecondCluster { marker: file.as_ref().map(OriginFile::second_path) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(text: &str) -> ClusterId {
        ClusterId::parse(text).unwrap_or_default()
    }

    #[test]
    fn a_node_stops_only_if_all_records_say_that_its_cluster_is_the_second() {
        let call = |cluster, had_voter_here| Call {
            from: NodeId(4),
            cluster: id(cluster),
            had_voter_here,
        };
        let older = || call("1:a", true);
        let cases = [
            ("an older cluster", Age::New, "1:b,2:c", older(), true),
            ("a grown or restored cluster", Age::Established, "1:b", older(), false),
            ("no cluster yet", Age::New, "", older(), false),
            ("its own cluster", Age::New, "1:a", older(), false),
            ("a caller without a cluster", Age::New, "1:b", call("", true), false),
            ("a wrong address", Age::New, "1:b", call("1:a", false), false),
            ("the same members", Age::New, "1:b,4:c", older(), false),
        ];
        for (what, age, own, call, stops) in cases {
            let origin = Origin::new(age, None);
            origin.record_call(&id(own), &call).unwrap();
            assert_eq!(origin.check().is_err(), stops, "{what}");
        }
    }
}
