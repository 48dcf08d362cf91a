//! Beginnings and ends of threads and processes.

use std::io;
use std::rc::Rc;

use crate::WorldError;
use crate::enclosure::node_machine::NodeMachine;
use crate::ptrace::tracee::Tracee;
use crate::tracer::tables::{Id, Next, Process, State, Wait};
use crate::tracer::world::World;

/// Maximum number of distinct failures of child processes that are kept for a node.
const FAILED_CHILDREN_MAX: usize = 256;

/// The soft `RLIMIT_NPROC` of a process; 0 stands for the tracer.
fn process_limit(pid: libc::pid_t) -> Option<u64> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the call only writes to `limit`.
    let status =
        unsafe { libc::prlimit(pid, libc::RLIMIT_NPROC, std::ptr::null(), &raw mut limit) };
    (status == 0).then_some(limit.rlim_cur)
}

impl World {
    /// Starts to trace a thread or process that `parent` has just created.
    pub(crate) fn thread_made(&mut self, parent: Id, waits: bool) -> Result<(), WorldError> {
        let Some(thread) = self.threads.get(&parent) else { return Ok(()) };
        let [flags, _, clears] = match thread.number {
            libc::SYS_clone => [thread.call.rdi, 0, thread.call.r10],
            // `struct clone_args` begins with the flags, a pidfd and the address to clear.
            libc::SYS_clone3 => {
                thread.tracee.read_words(thread.call.rdi).map_err(WorldError::Trace)?
            }
            _ => [0; 3],
        };
        let made = thread.tracee.new_thread().map_err(WorldError::Trace)?;
        self.waiter.wait(made).map_err(|why| self.no_stop(parent, why))?;
        let old = thread.process;
        let has = |flag: i32| flags & flag as u64 != 0;
        let process = if has(libc::CLONE_THREAD) {
            old
        } else {
            let node = self.processes.get(&old).map_or(0, |process| process.node);
            let new = self.add_process(node, made)?;
            let armed = self.processes.get(&old).map(|process| process.armed.clone());
            let root = self.processes.get(&old).and_then(|process| process.root.clone());
            let earlier_output = self.processes.get(&old).map(|it| it.earlier_output.clone());
            if let Some(process) = self.processes.get_mut(&new) {
                process.earlier_output = earlier_output.unwrap_or_default();
                process.root = root;
                process.parent = Some(old);
                process.armed = armed.unwrap_or_default();
            }
            new
        };
        let id = self.add_thread(made, process);
        if has(libc::CLONE_CHILD_CLEARTID)
            && let Some(thread) = self.threads.get_mut(&id)
        {
            thread.clears = clears;
        }
        if waits {
            self.threads.set_state(parent, State::Waiting(Wait::Vfork(process), u64::MAX));
        }
        Ok(())
    }

    /// Fails if this result says that the host has reached its limit on threads or processes.
    pub(crate) fn check_thread_start(&self, id: Id, result: i64) -> Result<(), WorldError> {
        const STARTS: [i64; 4] =
            [libc::SYS_clone, libc::SYS_clone3, libc::SYS_fork, libc::SYS_vfork];
        if result != -i64::from(libc::EAGAIN) {
            return Ok(());
        }
        match self.threads.get(&id) {
            // A limit that the description or the program has set is part of the system.
            Some(thread)
                if STARTS.contains(&thread.number)
                    && process_limit(thread.tracee.0) == process_limit(0) =>
            {
                let text = "this machine allows the run no more threads or processes\n\
                            hint: raise `ulimit -u`, or the limit on pids of the container or service";
                Err(WorldError::Tracer(text.to_owned()))
            }
            _ => Ok(()),
        }
    }

    /// Wakes the parent that waits in vfork(2) for this process.
    pub(crate) fn end_vfork(&mut self, process: Id) {
        for id in
            self.threads.waiting(|wait| matches!(wait, Wait::Vfork(child) if *child == process))
        {
            self.threads.set_state(id, State::Ready(Next::Run));
        }
    }

    /// Forgets the other threads of a process that executes a program. The kernel has ended them, and
    /// has given this one the id of the first.
    pub(crate) fn drop_other_threads(&mut self, id: Id) {
        let Some(thread) = self.threads.get_mut(&id) else { return };
        let Some(process) = self.processes.get_mut(&thread.process) else { return };
        thread.tracee = Tracee(process.outside);
        for other in std::mem::replace(&mut process.threads, [id].into()) {
            if other != id
                && let Some(ended) = self.threads.remove(other)
            {
                self.waiter.forget(ended.tracee);
            }
        }
    }

    /// Whether this is the main thread of its process and has just exited before the others. Its exit is reported after
    /// theirs.
    pub(crate) fn leaves_first(&mut self, id: Id) -> bool {
        let Some(thread) = self.threads.get_mut(&id) else { return false };
        let process = self.processes.get(&thread.process);
        let leaves = thread.number == libc::SYS_exit
            && process.is_some_and(|process| {
                process.outside == thread.tracee.0 && process.threads.len() > 1
            });
        if leaves {
            thread.number = -1;
            self.threads.set_state(id, State::Waiting(Wait::Left, u64::MAX));
        }
        leaves
    }

    /// Handles the end of a running thread, and of its process if that ended too.
    pub(crate) fn thread_ended(&mut self, id: Id, status: i32) -> Result<(), WorldError> {
        let Some(thread) = self.threads.remove(id) else { return Ok(()) };
        let Some(process) = self.processes.get_mut(&thread.process) else { return Ok(()) };
        process.threads.remove(&id);
        let left: Vec<Id> = process.threads.iter().copied().collect();
        let is_waiting = |id: &Id| {
            matches!(
                self.threads.get(id).and_then(|thread| thread.current_wait()),
                Some(Wait::Left)
            )
        };
        if thread.number == libc::SYS_exit && !left.iter().all(is_waiting) {
            if thread.clears != 0 {
                self.wake_futex((u64::from(thread.process), thread.clears), usize::MAX, u32::MAX);
            }
            self.wake_robust_futexes(thread.process);
            return Ok(());
        }
        self.reap(thread.process, status)
    }

    /// Waits for the end of all threads of a process that is ending, and forgets it.
    fn reap(&mut self, id: Id, mut status: i32) -> Result<(), WorldError> {
        let Some(mut process) = self.processes.remove(&id) else { return Ok(()) };
        let mut threads: Vec<(bool, Id, Tracee)> = Vec::new();
        for thread in &process.threads {
            if let Some(removed) = self.threads.remove(*thread) {
                // The first thread ends last.
                threads.push((removed.tracee.0 == process.outside, *thread, removed.tracee));
            }
        }
        threads.sort_unstable();
        for (is_first, _, thread) in threads {
            let ended = self.waiter.wait_for_end(thread).map_err(|why| self.no_stop(0, why))?;
            if is_first {
                status = ended;
            }
        }
        // The copies of its descriptors would keep its connections open.
        process.forget_all();
        let last_root = process.root.as_ref().filter(|root| Rc::strong_count(root) == 1);
        for &device in last_root.into_iter().flat_map(|root| root.own_devices()) {
            self.files.forget_device(device);
        }
        // The other processes of its node may end below, and the last one must see that it is the last.
        // The runs of earlier releases repeat only without this.
        if self.fixed_places.is_some() {
            process.root = None;
        }
        self.timers.remove(id, |_| true);
        self.end_vfork(id);
        self.threads.wake_where(|wait| matches!(wait, Wait::Child));
        self.wake_robust_futexes(id);
        self.record_event(process.node, &format!("process {} ended: {status}", process.inside))?;
        let signalled = process.last_signal.take().filter(|last| status == 128 + last.signal);
        let server = process.server.take().filter(|_| status != 0 && status != 128 + libc::SIGKILL);
        let is_server = server.is_some();
        if let Some(child) =
            signalled.map(|it| it.program).or(server).map(|it| (it, status, is_server))
            && let Some(node) = self.nodes.get_mut(&process.node)
            && (node.main != Some(id) || node.stop.of_script.is_some())
            && node.failed_children.len() < FAILED_CHILDREN_MAX
            && !node.failed_children.contains(&child)
        {
            node.failed_children.push(child);
        }
        if let Some(node) = self.nodes.get_mut(&process.node) {
            node.stop.servers.entry(id).and_modify(|it| *it = Some(status));
            node.stop.related.remove(&id);
        }
        if self.nodes.get(&process.node).is_some_and(|node| node.main == Some(id)) {
            self.end_main_process(process.node, status)?;
        }
        if let Some(parent) = process.parent {
            // It has the signal twice then, but reads only the one from its file.
            let _ = self.signal_to_file(parent, libc::SIGCHLD, process.inside);
        }
        // Its children may have asked for a signal too.
        let is_related = |(other, known): &(&Id, &Process)| {
            process.parent == Some(**other) || known.parent == Some(id)
        };
        let related: Vec<Id> =
            self.processes.iter().filter(is_related).map(|(other, _)| *other).collect();
        for other in related {
            self.wake_signalled(other);
        }
        Ok(())
    }

    /// Notes that this thread listens on a TCP port.
    pub(crate) fn note_listener(&mut self, thread: Id) {
        let Some(id) = self.threads.get(&thread).map(|it| it.process) else { return };
        // The launcher of a container listens for its name server, and then becomes the entry point.
        let Some(process) = self.processes.get(&id).filter(|it| !it.is_launcher) else { return };
        let command = |it: &Process| self.enclosure.read_proc_file(it.outside, "cmdline").ok();
        let main = self.nodes.get(&process.node).and_then(|node| node.main);
        let parent = process.parent.and_then(|it| self.processes.get(&it));
        // A master judges its workers by itself.
        let is_worker = parent.is_some_and(|it| it.has_listened || command(it) == command(process));
        let is_server = main != Some(id) && !is_worker;
        let server = is_server.then(|| self.program_of(thread));
        if let Some(process) = self.processes.get_mut(&id) {
            (process.has_listened, process.server) = (true, server);
        }
        self.threads
            .get(&thread)
            .map(|it| it.node)
            .into_iter()
            .for_each(|it| self.follow_redirects(it));
    }

    /// Follows the files to which the processes of `node` that have listened send their output now.
    pub(crate) fn follow_redirects(&mut self, node: u16) {
        let own = self.processes.values().filter(|it| it.node == node && it.has_listened);
        for process in own.filter(|_| self.log_pipes.contains_key(&node)) {
            self.redirects.follow(
                node,
                self.enclosure.proc(),
                process.outside,
                &process.earlier_output,
            );
        }
    }

    /// Notes the processes that may outlast the main one in the stop of a node.
    pub(crate) fn await_servers(&mut self, number: u16) {
        let Some(node) = self.nodes.get_mut(&number) else { return };
        let Some(main) = node.main else { return };
        let own = || self.processes.iter().filter(|(_, it)| it.node == number);
        let listening = || own().filter(|(_, it)| it.has_listened);
        let executable = |it: &Process| self.enclosure.read_proc_link(it.outside, "exe").ok();
        if listening().all(|(id, _)| *id != main) {
            let servers = listening().filter(|(_, it)| it.server.is_some());
            node.stop.servers.extend(servers.map(|(id, _)| (*id, None)));
        }
        let executables = Vec::from_iter(listening().flat_map(|(_, it)| executable(it)));
        let related =
            own().filter(|(_, it)| executable(it).is_some_and(|it| executables.contains(&it)));
        node.stop.related.extend(related.map(|(id, _)| *id));
    }

    /// Ends a node whose main process has ended. If a server is still stopping, that takes the place of the script.
    fn end_main_process(&mut self, number: u16, mut status: i32) -> Result<(), WorldError> {
        let Some(node) = self.nodes.get_mut(&number) else { return Ok(()) };
        if status != 128 + libc::SIGKILL {
            let of_script = *node.stop.of_script.get_or_insert(status);
            let server = node.stop.servers.iter().find(|it| it.1.is_none()).map(|it| it.0);
            node.main = server.or(node.stop.related.first()).copied();
            if node.main.is_some() {
                return Ok(());
            }
            status =
                record::status_of_stop(of_script, node.stop.servers.values().flatten().copied());
        }
        node.main = None;
        node.status = Some(status);
        node.ended_at = self.clock.now;
        self.kill_node(number)
    }

    /// Kills a process at once.
    pub(crate) fn kill_process(&mut self, id: Id) -> Result<(), WorldError> {
        let Some(process) = self.processes.get(&id) else { return Ok(()) };
        // SAFETY: passes numbers only.
        if unsafe { libc::kill(process.outside, libc::SIGKILL) } != 0 {
            return Err(WorldError::Trace(io::Error::last_os_error()));
        }
        self.reap(id, 128 + libc::SIGKILL)
    }

    /// Kills all processes of a node at once.
    pub(crate) fn kill_node(&mut self, node: u16) -> Result<(), WorldError> {
        self.read_cpu_time(node);
        while let Some(id) =
            self.processes.iter().find(|(_, process)| process.node == node).map(|(id, _)| *id)
        {
            self.kill_process(id)?;
        }
        Ok(())
    }

    /// Kills a node so that its peers hear nothing until its next start.
    pub(crate) fn power_off(&mut self, node: u16) -> Result<(), WorldError> {
        self.network.power_off(self.clock.now, node).map_err(WorldError::Trace)?;
        self.kill_node(node)?;
        let machine = self.machines.remove(&node);
        machine.map_or(Ok(()), NodeMachine::lose_power).map_err(WorldError::Trace)
    }

    /// Kills everything that is left at the end.
    pub(crate) fn end_all(&mut self) {
        let all: Vec<Id> = self.processes.keys().copied().collect();
        for id in all {
            // Processes that cannot be killed end with the tracer.
            let _ = self.kill_process(id);
        }
    }
}
