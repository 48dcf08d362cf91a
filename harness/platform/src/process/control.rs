//! Starts, signals and ends whole nodes, and waits for the effect.

use std::collections::BTreeMap;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use parking_lot::{Mutex, MutexGuard};
use resources::{EarlierOutput, Redirects};

use super::children;
use super::log_pipe::LogPipe;
use super::meter::Meter;
use super::notifications::Listener;
use super::spawner::Spawner;
use super::stub::{Isolation, Stub, StubPlan};
use super::tree;
use super::watcher::Watcher;
use crate::NodeId;
use crate::clock::NodeClocks;
use crate::disk::Disk;
use crate::machine::mounts::Machines;
use crate::wait::wait_readable;
use crate::{Clocks, FailedChild, NodeCommand, PlatformError, ProcessControl, ProcessState};

/// Time limit for the effect of a signal. A thread inside a slow fsync stops only when the fsync
/// returns.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause between two reads of /proc, which cannot be waited on.
const LOOK_AGAIN: Duration = Duration::from_millis(1);
/// Time after which a signal is sent again, to processes that were forked meanwhile.
const SIGNAL_AGAIN: Duration = Duration::from_millis(20);

/// The mechanism that keeps a node's processes together.
#[derive(Debug)]
pub(crate) enum Containment {
    /// Separate namespaces, and the network namespace created for the node.
    Namespaces(BTreeMap<NodeId, OwnedFd>),
    /// A subreaper, for this many nodes.
    Subreaper(u16),
}

/// The processes of all nodes of a platform.
#[derive(Debug)]
pub(crate) struct NodeProcesses {
    containment: Containment,
    spawner: Spawner,
    watcher: Arc<Watcher>,
    slots: BTreeMap<NodeId, Mutex<Slot>>,
    clocks: Option<NodeClocks>,
    /// None without namespaces.
    machines: Option<Mutex<Machines>>,
    /// The output of each node's last start. A slot may be locked for seconds.
    logs: Mutex<BTreeMap<NodeId, Arc<LogPipe>>>,
    redirects: Mutex<Redirects>,
    meters: Mutex<BTreeMap<NodeId, Arc<Meter>>>,
}

/// The running process of a node, or the exit status of the last one.
#[derive(Debug, Default)]
struct Slot {
    running: Option<Running>,
    status: Option<i32>,
    /// By default the name of the node.
    host_name: Option<String>,
    /// The signal that only the main process gets, in place of SIGTERM for all processes of the node.
    stop_signal: Option<Signal>,
}

#[derive(Debug)]
struct Running {
    stub: Stub,
    main: i32,
    log: Arc<LogPipe>,
    meter: Arc<Meter>,
    /// Whether the whole node was stopped. /proc does not show it for a main process inside
    /// vfork(2).
    paused: bool,
}

/// The intended effect of a signal on a whole node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Effect {
    Pause,
    Resume,
}

impl NodeProcesses {
    /// A platform without running nodes.
    pub(crate) fn new(containment: Containment) -> Result<NodeProcesses, PlatformError> {
        let nodes: Vec<NodeId> = match &containment {
            Containment::Namespaces(networks) => networks.keys().copied().collect(),
            Containment::Subreaper(count) => (1..=*count).map(NodeId).collect(),
        };
        let slots = nodes.into_iter().map(|node| (node, Mutex::default())).collect();
        let machines = matches!(containment, Containment::Namespaces(_)).then(Mutex::default);
        let (spawner, listener) = match containment {
            Containment::Namespaces(_) => Spawner::new(Listener::install)?,
            // Such a stub must still be able to wait for its children when the harness is gone.
            Containment::Subreaper(_) => {
                Spawner::new(|| Err(std::io::ErrorKind::Unsupported.into()))?
            }
        };
        let watcher = Watcher::start(listener)?;
        let logs = Mutex::default();
        Ok(NodeProcesses {
            containment,
            spawner,
            watcher,
            slots,
            clocks: None,
            machines,
            logs,
            redirects: Mutex::default(),
            meters: Mutex::default(),
        })
    }

    /// Gives every node that is started from now on a clock that can be set.
    pub(crate) fn enable_clocks(&mut self) -> Result<(), PlatformError> {
        self.clocks = Some(NodeClocks::new(self.slots.keys().copied())?);
        Ok(())
    }

    /// Gives a node this name from its next start on.
    pub(crate) fn set_host_name(&self, node: NodeId, name: &str) -> Result<(), PlatformError> {
        self.slot(node).map(|mut slot| slot.host_name = Some(name.to_owned()))
    }

    /// The clocks of the nodes, if they were enabled.
    pub(crate) fn clocks(&self) -> Option<&dyn Clocks> {
        self.clocks.as_ref().map(|clocks| clocks as &dyn Clocks)
    }

    fn slot(&self, node: NodeId) -> Result<MutexGuard<'_, Slot>, PlatformError> {
        let slot = self.slots.get(&node);
        let slot = slot.ok_or_else(|| PlatformError::Unsupported(format!("there is no {node}")))?;
        Ok(slot.lock())
    }

    fn isolation(&self, node: NodeId) -> Result<Isolation, PlatformError> {
        match &self.containment {
            Containment::Namespaces(networks) => networks
                .get(&node)
                .map(|network| Isolation::Namespaces { network: network.as_raw_fd() })
                .ok_or_else(|| PlatformError::Unsupported(format!("there is no {node}"))),
            Containment::Subreaper(_) => Ok(Isolation::Subreaper),
        }
    }

    /// Sends a signal to the whole node. Without a pid namespace a new process may escape it, so
    /// callers check the effect and send it again.
    fn signal(&self, running: &Running, signal: Signal) -> Result<(), PlatformError> {
        match self.containment {
            Containment::Namespaces(_) => running.stub.signal_all(signal as i32),
            Containment::Subreaper(_) => {
                for pid in members(running)?.into_keys() {
                    // A process that ended meanwhile needs no signal.
                    let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), signal);
                }
                Ok(())
            }
        }
    }

    /// Sends the signal until every process of the node shows the effect.
    fn signal_until(
        &self,
        node: NodeId,
        slot: &mut Slot,
        effect: Effect,
    ) -> Result<ProcessState, PlatformError> {
        let deadline = Instant::now() + EFFECT_TIMEOUT;
        let signal = match effect {
            Effect::Pause => Signal::SIGSTOP,
            Effect::Resume => Signal::SIGCONT,
        };
        let shows = |members: &BTreeMap<i32, i32>| match effect {
            Effect::Pause => tree::all_stopped(members),
            Effect::Resume => tree::none_stopped(members),
        };
        loop {
            slot.reap()?;
            let Some(running) = &mut slot.running else { return Ok(slot.state()) };
            self.signal(running, signal)?;
            let again = Instant::now() + SIGNAL_AGAIN;
            while Instant::now() < again {
                if shows(&members(running)?) {
                    running.paused = effect == Effect::Pause;
                    slot.reap()?;
                    return Ok(slot.state());
                }
                if running.ended_within(LOOK_AGAIN)? {
                    break;
                }
            }
            if Instant::now() >= deadline {
                let what = format!(
                    "{node}: wait for {signal} to take effect on all processes of the node"
                );
                return Err(PlatformError::timeout(what, EFFECT_TIMEOUT));
            }
        }
    }

    fn kill_locked(&self, node: NodeId, slot: &mut Slot) -> Result<ProcessState, PlatformError> {
        slot.reap()?;
        self.kill_running(node, slot)
    }

    fn kill_running(&self, node: NodeId, slot: &mut Slot) -> Result<ProcessState, PlatformError> {
        if let Some(running) = &slot.running {
            running.meter.stop();
            match self.containment {
                // The namespace ends with its pid 1.
                Containment::Namespaces(_) => {
                    nix::sys::signal::kill(
                        nix::unistd::Pid::from_raw(running.stub.pid),
                        Signal::SIGKILL,
                    )
                    .map_err(|e| PlatformError::os(format!("kill {node}"), e.into()))?;
                }
                // The stub kills processes that escaped by a fork, and then ends.
                Containment::Subreaper(_) => self.signal(running, Signal::SIGKILL)?,
            }
            slot.await_end(node, EFFECT_TIMEOUT)?;
        }
        Ok(slot.state())
    }
}

impl ProcessControl for NodeProcesses {
    fn start(&self, node: NodeId, command: &NodeCommand) -> Result<ProcessState, PlatformError> {
        let mut slot = self.slot(node)?;
        slot.reap()?;
        if slot.running.is_some() {
            return Err(PlatformError::Unsupported(format!("{node} is running already")));
        }
        let clock = self.clocks.as_ref().map(|clocks| clocks.descriptor(node)).transpose()?;
        let machine = self.machines.as_ref().map(|machines| machines.lock().plan(node, command));
        let machine = machine.transpose()?;
        let (log, output) = LogPipe::open(&command.log)
            .map_err(|error| PlatformError::os(format!("open {}", command.log.display()), error))?;
        self.logs.lock().insert(node, Arc::clone(&log));
        let isolation = self.isolation(node)?;
        let host_name = slot.host_name.clone().unwrap_or_else(|| node.to_string());
        let (plan, ends) = StubPlan::new(isolation, host_name, machine, command, output, clock)?;
        self.watcher.crash_stacks().forget(node);
        self.redirects.lock().note_start(node.0);
        // No scan may see a process of the node before its stub is known.
        let mut children = self.watcher.children();
        let forked = self.spawner.fork(plan)?;
        children.add_stub(node, forked.0);
        drop(children);
        let (stub, main) = Stub::await_start(forked, ends, &format!("start {node}"))?;
        self.watcher.children().mark_main(node);
        self.watcher.trace_processes();
        let main = match self.containment {
            Containment::Namespaces(_) => outer_pid(stub.pid, main),
            Containment::Subreaper(_) => Some(main),
        };
        // If the node ended before it could be inspected, reap() notices.
        let main = main.unwrap_or(stub.pid);
        slot.status = None;
        let meter = Arc::clone(self.meters.lock().entry(node).or_default());
        meter.start(stub.pid);
        slot.running = Some(Running { stub, main, log, meter, paused: false });
        slot.reap()?;
        Ok(slot.state())
    }

    fn kill(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        self.kill_locked(node, &mut *self.slot(node)?)
    }

    fn power_off(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        let mut slot = self.slot(node)?;
        let state = self.kill_locked(node, &mut slot)?;
        self.machines.iter().try_for_each(|machines| machines.lock().lose_power(node))?;
        Ok(state)
    }

    fn flush_log(&self, node: NodeId) {
        let log = self.logs.lock().get(&node).cloned();
        if let Some(log) = log {
            log.flush();
            log.append(|file| self.redirects.lock().copy(node.0, file));
        }
    }

    fn resources(&self) -> BTreeMap<NodeId, resources::Used> {
        let Ok(tree) = tree::Tree::read() else { return BTreeMap::new() };
        let meters = self.meters.lock().clone();
        meters.into_iter().map(|(node, meter)| (node, meter.sample(&tree))).collect()
    }

    fn gives_own_tmp(&self) -> bool {
        self.machines.is_some()
    }

    fn pause(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        self.signal_until(node, &mut *self.slot(node)?, Effect::Pause)
    }

    fn resume(&self, node: NodeId) -> Result<ProcessState, PlatformError> {
        self.signal_until(node, &mut *self.slot(node)?, Effect::Resume)
    }

    fn terminate(&self, node: NodeId, patience: Duration) -> Result<ProcessState, PlatformError> {
        let mut slot = self.slot(node)?;
        slot.reap()?;
        if let Some(running) = &slot.running {
            let members = members(running)?;
            let is_paused = running.paused || !tree::none_stopped(&members);
            let mut servers = Vec::new();
            match slot.stop_signal {
                // It may have ended meanwhile.
                Some(signal) => {
                    nix::sys::signal::kill(nix::unistd::Pid::from_raw(running.main), signal)
                        .unwrap_or(())
                }
                None => {
                    let found = tree::servers(running.main, &members);
                    servers.extend(found.listening.iter().copied().flat_map(children::open_pidfd));
                    for (pids, counts) in [(found.listening, true), (found.related, false)] {
                        let mut inner = pids.into_iter().flat_map(tree::innermost_pid);
                        inner.try_for_each(|pid| running.stub.await_server(pid, counts))?;
                    }
                    self.signal(running, Signal::SIGTERM)?;
                }
            }
            // A paused process would not receive the signal. In a traced one, SIGCONT interrupts waits.
            if is_paused {
                self.signal(running, Signal::SIGCONT)?;
            }
            if running.ended_within(patience)? {
                slot.reap()?;
                // The stub does not see the status of a server that the script has waited for.
                let ends = servers.iter().flat_map(children::status_after_reaping);
                let exits = ends.filter(|it| libc::WIFEXITED(*it)).map(|it| libc::WEXITSTATUS(it));
                slot.status = slot.status.map(|it| record::status_of_stop(it, exits));
            } else {
                // The main process may be gone, and the stub waits for the servers.
                return self.kill_running(node, &mut slot);
            }
        }
        self.kill_locked(node, &mut slot)
    }

    fn set_stop_signal(&self, node: NodeId, signal: i32) {
        if let Ok(mut slot) = self.slot(node) {
            slot.stop_signal = Signal::try_from(signal).ok();
        }
    }

    fn attach_disk(&self, node: NodeId, disk: &Arc<Disk>) {
        self.watcher.attach_disk(node, disk);
    }

    fn watch_servers(&self, node: NodeId) {
        // A stop may hold the slot for seconds, and ends the servers anyway.
        let slot = self.slots.get(&node).and_then(|it| it.try_lock_for(SIGNAL_AGAIN));
        let Some(running) = slot.as_ref().and_then(|it| it.running.as_ref()) else { return };
        let servers = tree::servers(running.main, &members(running).unwrap_or_default());
        self.watcher.children().mark_servers(&servers.listening);
        // A read from a disk with faults could hang, or use up an error that is meant for the node.
        if let Some(proc) =
            std::fs::File::open("/proc").ok().filter(|_| !self.watcher.has_disk(node))
        {
            let main = Some(running.main).filter(|it| tree::has_socket(*it));
            for pid in servers.listening.into_iter().chain(main) {
                self.redirects.lock().follow(node.0, proc.as_fd(), pid, &EarlierOutput::default());
            }
        }
    }

    fn take_failed_children(&self, node: NodeId) -> Vec<FailedChild> {
        self.watcher.children().take_ends(node)
    }

    fn record_crash_stacks(&self) {
        self.watcher.crash_stacks().is_enabled = true;
    }

    fn crash_stacks(&self, node: NodeId, signal: i32, program: Option<&str>) -> Vec<stacks::Stack> {
        self.watcher.crash_stacks().find(node, signal, program)
    }

    fn state(&self, node: NodeId) -> ProcessState {
        match self.slot(node) {
            // If the check fails, the last known state is returned.
            Ok(mut slot) => {
                let _ = slot.reap();
                slot.state()
            }
            Err(_) => ProcessState::Gone { status: None },
        }
    }
}

impl Drop for NodeProcesses {
    fn drop(&mut self) {
        for (&node, slot) in &self.slots {
            let mut slot = slot.lock();
            // A node that cannot be killed now ends with the harness, when its pipe closes.
            let _ = self.kill_locked(node, &mut slot);
        }
    }
}

impl Slot {
    /// Notices a node that has ended by itself.
    fn reap(&mut self) -> Result<(), PlatformError> {
        let Some(running) = &self.running else { return Ok(()) };
        // The stub ends a moment after its main process.
        if matches!(tree::state(running.main), None | Some(b'Z' | b'X')) {
            running.ended_within(EFFECT_TIMEOUT)?;
            running.meter.stop();
        }
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG;
        let status = waitid(Id::PIDFd(running.stub.pidfd.as_fd()), flags)
            .map_err(|errno| PlatformError::os("reap a node", errno.into()))?;
        running.log.flush();
        let status = match status {
            WaitStatus::Exited(_, code) => code,
            WaitStatus::Signaled(_, signal, _) => 128 + signal as i32,
            WaitStatus::Stopped(..)
            | WaitStatus::PtraceEvent(..)
            | WaitStatus::PtraceSyscall(_)
            | WaitStatus::Continued(_)
            | WaitStatus::StillAlive => return Ok(()),
        };
        running.meter.stop();
        self.status = Some(status);
        self.running = None;
        Ok(())
    }

    fn await_end(&mut self, node: NodeId, patience: Duration) -> Result<(), PlatformError> {
        if let Some(running) = &self.running
            && !running.ended_within(patience)?
        {
            return Err(PlatformError::timeout(format!("wait for {node} to be gone"), patience));
        }
        self.reap()
    }

    fn state(&self) -> ProcessState {
        match &self.running {
            None => ProcessState::Gone { status: self.status },
            Some(Running { main, paused, .. }) if *paused || tree::state(*main) == Some(b'T') => {
                ProcessState::Stopped { pid: *main }
            }
            Some(Running { main, .. }) => ProcessState::Running { pid: *main },
        }
    }
}

impl Running {
    /// Waits for the stub to end. Returns false if it has not ended in time.
    fn ended_within(&self, patience: Duration) -> Result<bool, PlatformError> {
        wait_readable(self.stub.pidfd.as_fd(), Instant::now() + patience)
            .map_err(|error| PlatformError::os("wait for a node to end", error))
    }
}

/// All processes of a node with their parents, except its stub.
fn members(running: &Running) -> Result<BTreeMap<i32, i32>, PlatformError> {
    tree::descendants(running.stub.pid)
        .map_err(|error| PlatformError::os("list the processes of a node", error))
}

/// The main process as seen by the harness: the child of the stub whose pid in its own namespace is
/// `inner`.
fn outer_pid(stub: i32, inner: i32) -> Option<i32> {
    let members = tree::descendants(stub).ok()?;
    members.into_keys().find(|&pid| tree::innermost_pid(pid) == Some(inner))
}
