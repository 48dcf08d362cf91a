//! The cluster as the nemesis sees it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use nemesis::NodeControl;
use nemesis::pausable::PausableClients;
use platform::disk::{Disk, Usage};
use platform::{NodeId, PlatformError, ProcessState};
use systems::{
    Admin, AdminAction, AdminError, ClockReading, CommandCall, FaultCommand, Members, Operator,
    OwnFault,
};

use super::{Cluster, OPERATOR_TIMEOUT, leaders};
use crate::node_journal::Change;
use crate::run::nodes::positions::has_caught_up;

/// The cluster and its clients, as the nemesis controls them.
pub struct ClusterControl {
    /// The nodes.
    pub cluster: Arc<Cluster>,
    /// The clients.
    pub clients: PausableClients,
}

impl NodeControl for ClusterControl {
    fn leader(&self) -> Option<NodeId> {
        leaders(&self.cluster.runtime.block_on(self.cluster.statuses())).pop()
    }

    fn leader_among(&self, nodes: &[NodeId]) -> Option<NodeId> {
        let cluster = &self.cluster;
        let by_command = cluster.runtime.block_on(cluster.leaders_by_command(nodes)).pop();
        by_command.or_else(|| {
            let mut statuses = cluster.runtime.block_on(cluster.statuses());
            statuses.retain(|node, _| nodes.contains(node));
            let leading = leaders(&statuses);
            // If all lead, as proxies do, none is special.
            leading.last().copied().filter(|_| leading.len() < nodes.len())
        })
    }

    fn has_finished(&self, node: NodeId) -> bool {
        self.cluster.has_finished(node)
    }

    fn note_fault(&self, class: Option<nemesis::FaultClass>) {
        self.cluster.note_fault();
        if class.is_some_and(nemesis::FaultClass::may_damage_files) {
            for &node in self.cluster.nodes() {
                if self.cluster.expected(node).first_damage.is_none() {
                    self.cluster.note(node, Change::DamagePossible);
                }
            }
        }
    }

    fn stop_timeout(&self, node: NodeId) -> Option<Duration> {
        self.cluster.service_of(node).stop_timeout
    }

    fn may_exit_with(&self, node: NodeId, status: i32) -> bool {
        let expected = self.cluster.expected(node);
        self.cluster.system.may_end_with(status)
            || expected.first_damage.is_some()
            || !expected.after_disk_faults.is_empty()
    }

    fn note_hung_stop(&self, node: NodeId, patience: Duration) {
        self.cluster.note(node, Change::HungAtStop { seconds: patience.as_secs() });
    }

    fn wall_clock(&self, node: NodeId) -> Option<ClockReading> {
        self.cluster.runtime.block_on(self.cluster.wall_clock(node))
    }

    fn restart(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        self.cluster.restart(node)
    }

    fn excuse_end(&self, node: NodeId) {
        self.cluster.allow_exit(node);
    }

    fn restart_joining(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        self.cluster.joining.lock().insert(node);
        self.cluster.note(node, Change::Joining);
        if let Some(admin) = self.cluster.system.admin() {
            admin.prepare_join(node);
        }
        self.restart(node)
    }

    fn wipe(&self, node: NodeId) -> Result<u64, PlatformError> {
        if !matches!(self.cluster.platform.process().state(node), ProcessState::Gone { .. }) {
            return Err(PlatformError::Unsupported(format!(
                "{node} is still running, so its data is in use"
            )));
        }
        self.excuse_end(node);
        self.cluster.note(node, Change::Wiped);
        let disk = self.cluster.disks.get(node).ok();
        let data = disk.map_or_else(|| self.cluster.data(node), |disk| disk.data());
        if let Some(disk) = disk {
            disk.begin_phase(Usage::Unused);
        }
        let removed = empty_folder(&data).map_err(|source| PlatformError::Os {
            what: format!("cannot delete the content of {}", data.display()),
            source,
        })?;
        if let Some(disk) = disk {
            // Otherwise the next power loss would restore the data.
            disk.sync_all();
        }
        Ok(removed)
    }

    fn shutdown_status(&self) -> i32 {
        self.cluster.system.shutdown_status()
    }

    fn gives_up_with(&self, status: i32) -> bool {
        self.cluster.restarts_after_disk_fault(status)
    }

    fn serves(&self, node: NodeId) -> bool {
        let is_healthy = || self.cluster.runtime.block_on(self.cluster.check_health(node)).is_ok();
        if !self.cluster.service_of(node).is_served {
            return is_healthy();
        }
        let system = &self.cluster.system;
        let status = system.status(self.cluster.address(node), system.status_patience());
        self.cluster.runtime.block_on(status).is_some() && is_healthy()
    }

    fn has_caught_up(&self, node: NodeId) -> bool {
        let cluster = &self.cluster;
        self.leader().is_some()
            && match &cluster.positions {
                Some(system) => cluster.runtime.block_on(has_caught_up(&**system, cluster, node)),
                None => self.serves(node),
            }
    }

    fn can_renumber(&self) -> bool {
        self.cluster.system.admin().is_some_and(Admin::can_renumber)
    }

    fn renumber(&self, node: NodeId) {
        if let Some(admin) = self.cluster.system.admin() {
            admin.renumber(node);
        }
    }

    fn state_files(&self) -> &'static [&'static str] {
        self.cluster.system.admin().map_or(&[], Admin::state_files)
    }

    fn disk(&self, node: NodeId) -> Result<Arc<Disk>, String> {
        self.cluster.disks.get(node).cloned()
    }

    fn clients(&self) -> PausableClients {
        self.clients.clone()
    }

    fn fault_commands(&self) -> &[FaultCommand] {
        self.cluster.system.fault_commands()
    }

    fn own_faults(&self) -> Vec<OwnFault> {
        self.cluster.system.own_faults()
    }

    fn run_command(&self, name: &str, target: NodeId) -> Result<String, String> {
        let mut call = CommandCall::new(name, self.cluster.addresses(), target, OPERATOR_TIMEOUT);
        call.leader = self.leader();
        self.cluster.runtime.block_on(self.cluster.system.run_command(&call))
    }

    fn excuse_errors(&self, node: NodeId, are_expected: bool) {
        // A child that has died until now did so under the old rules.
        let _seen = self.cluster.observe(node);
        let change = if are_expected { Change::DiskFaultBegan } else { Change::DiskFaultEnded };
        self.cluster.note(node, change);
    }

    fn excuse_damage(&self, node: NodeId) {
        self.excuse_errors(node, true);
        self.cluster.note(node, Change::FileDamaged);
    }

    fn outlived_disk_errors(&self, node: NodeId) {
        self.cluster.note(node, Change::OutlivedDiskFault);
    }

    fn note_disk_error(&self, node: NodeId, errno: i32) {
        self.cluster.note(node, Change::DiskFails { errno });
    }

    fn note_states(&self) {
        self.cluster.nodes().iter().for_each(|node| drop(self.cluster.observe(*node)));
    }

    fn end_after_disk_panic(&self, node: NodeId) -> bool {
        self.cluster.end_after_disk_panic(node)
    }

    fn restart_if_given_up(&self, node: NodeId) {
        self.cluster.restart_if_given_up(node);
    }

    fn has_restart_policies(&self) -> bool {
        self.cluster.has_restart_policies()
    }

    fn follow_restart_policy(&self, node: NodeId) {
        self.cluster.try_restart_policy(node);
    }

    fn disk_sharers(&self, node: NodeId) -> Vec<NodeId> {
        let all = self.cluster.service_of(node).disk_sharers.iter().copied();
        all.filter(|other| !self.cluster.has_finished(*other)).collect()
    }

    fn note_strike(&self) {
        self.cluster.note_strike();
    }

    fn groups(&self) -> u32 {
        self.cluster.system.admin().map_or(0, Admin::groups)
    }

    fn has_operator(&self, operator: Operator) -> bool {
        self.cluster.system.admin().is_some_and(|admin| admin.has_operator(operator))
    }

    fn added_groups(&self) -> Result<Vec<u32>, AdminError> {
        let admin = self.cluster.admin("list the groups")?;
        let nodes = self.cluster.addresses();
        self.cluster.runtime.block_on(admin.added_groups(&nodes, OPERATOR_TIMEOUT))
    }

    fn adds_before_start(&self) -> bool {
        self.cluster.system.admin().is_some_and(Admin::adds_before_start)
    }

    fn only_replaces_members(&self) -> bool {
        self.cluster.system.admin().is_some_and(Admin::only_replaces_members)
    }

    fn has_learners(&self) -> bool {
        self.cluster.system.admin().is_some_and(Admin::has_learners)
    }

    fn members(&self, group: u32) -> Result<Members, AdminError> {
        let admin = self.cluster.admin("list the members")?;
        let nodes = self.cluster.addresses();
        self.cluster.runtime.block_on(admin.members(&nodes, group, OPERATOR_TIMEOUT))
    }

    fn administer(&self, group: u32, action: AdminAction) -> Result<String, AdminError> {
        let admin = self.cluster.admin(&action.to_string())?;
        let nodes = self.cluster.addresses();
        self.cluster.runtime.block_on(admin.perform(&nodes, group, action, OPERATOR_TIMEOUT))
    }
}

/// Deletes the content of a folder, but not the folder, which may be a mount point. Returns the
/// number of deleted bytes.
fn empty_folder(folder: &Path) -> std::io::Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            bytes += empty_folder(&entry.path())?;
            std::fs::remove_dir(entry.path())?;
        } else {
            bytes += entry.metadata()?.len();
            std::fs::remove_file(entry.path())?;
        }
    }
    Ok(bytes)
}
