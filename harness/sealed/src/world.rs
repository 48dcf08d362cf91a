//! The world: one thread runs at a time, and time passes when the world says so.
//!
//! ```text
//!          ┌── carry the network, fire timers, wake threads
//!   loop ──┼── no thread can run: move the clock to the next event
//!          └── else choose one by the seed, and let it run until it waits or was long enough
//! ```
//!
//! Invariant: every decision follows from the seed and from what the programs did before, never
//! from the machine.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::AsRawFd;
use std::time::Duration;

use nix::poll::PollFlags;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::clock::{Clock, SECOND, WALL_START};
use crate::crash_points::Awaited;
use crate::disks::Disks;
use crate::enclosure::{self, Enclosure};
use crate::fingerprint::Fingerprint;
use crate::log::{EVENT, Log, Record, hash, short};
use crate::network::{Links, Network};
use crate::relay::Relay;
use crate::start::{Program, start};
use crate::switches::real_time;
use crate::tables::{Id, Next, Node, Process, State, Thread, Wait};
use crate::timers::Timers;
use crate::tracee::{Stop, Until};
use crate::waiter::{NoStop, Waiter, interrupt_waits};
use crate::{Branch, Ended, WorldError, WorldOptions, places};

/// Duration of a system call.
const CALL_COST: u64 = 1_000;
/// System calls after which another thread may run.
const SLICE: u32 = 200;
/// Time after which a thread that only reads the clock gives way to others.
const CLOCK_SLICE: u64 = SECOND / 1_000;
/// Time for which a thread in a busy wait gives way to others.
const BUSY_WAIT_PAUSE: u64 = SECOND / 1_000;

/// The consequence of a system call.
pub(crate) enum Action {
    /// The thread continues like this.
    Go(Next),
    /// The thread waits, until this time at the latest.
    Wait(Wait, u64),
    /// The call returns this, and another thread may run.
    GiveWay(i64),
}

/// A call that did not work.
#[derive(Debug)]
pub(crate) enum Trouble {
    /// The program gets this error.
    Errno(i32),
    /// The world cannot go on.
    World(WorldError),
}

impl From<std::io::Error> for Trouble {
    fn from(error: std::io::Error) -> Trouble {
        match error.raw_os_error() {
            Some(errno) => Trouble::Errno(errno),
            None => Trouble::World(WorldError::Trace(error)),
        }
    }
}

impl From<nix::errno::Errno> for Trouble {
    fn from(errno: nix::errno::Errno) -> Trouble {
        Trouble::Errno(errno as i32)
    }
}

impl From<WorldError> for Trouble {
    fn from(error: WorldError) -> Trouble {
        Trouble::World(error)
    }
}

/// A sealed world.
pub(crate) struct World {
    pub(crate) options: WorldOptions,
    pub(crate) enclosure: Enclosure,
    pub(crate) clock: Clock,
    pub(crate) network: Network,
    pub(crate) timers: Timers,
    pub(crate) disks: Disks,
    pub(crate) awaited: Option<Awaited>,
    pub(crate) threads: BTreeMap<Id, Thread>,
    pub(crate) processes: BTreeMap<Id, Process>,
    pub(crate) nodes: BTreeMap<u16, Node>,
    pub(crate) waiter: Waiter,
    /// Virtual inode numbers, in the order in which files were first seen.
    pub(crate) inodes: BTreeMap<(u64, u64), u64>,
    /// Instructions that draw random numbers, by inode, offset and length of the mapped code.
    pub(crate) random_places: BTreeMap<(u64, u64, u64), Vec<u64>>,
    /// Programs and libraries that ran.
    pub(crate) code: BTreeSet<String>,
    /// Number of waits at a futex.
    pub(crate) futex_waits: u64,
    next_thread: Id,
    next_process: Id,
    schedule: ChaCha8Rng,
    log: Log,
    relay: Relay,
}

/// An independent random source for one purpose.
fn random(seed: u64, purpose: &str) -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(hash(seed, purpose.as_bytes()))
}

impl World {
    /// Enters the enclosure, and starts the first program.
    pub(crate) fn new(options: WorldOptions) -> Result<World, WorldError> {
        let log = Log::create(&options.folder.join(places::CALLS)).map_err(WorldError::Log)?;
        let enclosure = enclosure::enter(&options.folder)?;
        if options.has_disks {
            enclosure.find_own_descriptors()?;
        }
        let network = Network::new(random(options.seed, "network"), Links::default());
        let relay = Relay::new(options.shows_output);
        let program = Program {
            file: options.program.clone(),
            arguments: options.arguments.clone(),
            environment: options.environment.clone(),
            folder: places::RUN.into(),
            log: relay.path(),
        };
        let mut world = World {
            enclosure,
            clock: Clock::new(places::ROOT.as_ref()),
            network: network.map_err(WorldError::Trace)?,
            timers: Timers::default(),
            disks: Disks::default(),
            awaited: None,
            threads: BTreeMap::new(),
            processes: BTreeMap::new(),
            nodes: BTreeMap::new(),
            waiter: Waiter::default(),
            inodes: BTreeMap::new(),
            random_places: BTreeMap::new(),
            code: BTreeSet::new(),
            futex_waits: 0,
            next_thread: 0,
            next_process: 0,
            schedule: random(options.seed, "schedule"),
            log,
            relay,
            options,
        };
        world.start_node(0, &program)?;
        Ok(world)
    }

    /// Runs until the first program has ended.
    pub(crate) fn run(mut self, mut branch: Option<Branch>) -> Result<Ended, WorldError> {
        let began = real_time();
        interrupt_waits().map_err(WorldError::Trace)?;
        let status = loop {
            self.relay.pass_on();
            // A running thread is not interrupted for the branch, which would change the past.
            if let Some(branch) = branch.take_if(|it| it.at <= WALL_START + self.clock.now) {
                self.reseed(branch.seed);
                self.signal_first_program(libc::SIGUSR1);
            }
            self.network.carry(self.clock.now).map_err(WorldError::Trace)?;
            self.fire_timers()?;
            self.wake()?;
            if let Some(Node { main: None, status: Some(status), .. }) = self.nodes.get(&0) {
                break *status;
            }
            if self.clock.now >= self.options.limit.as_nanos() as u64 {
                return Err(WorldError::TimeLimit(self.options.limit));
            }
            if crate::signals::stop_was_requested() {
                self.signal_first_program(libc::SIGINT);
            }
            let (ready, next_event) = self.survey();
            match ready.len() {
                0 => {
                    let branches_at = branch.map_or(u64::MAX, |it| it.at - WALL_START);
                    self.clock.now = next_event.ok_or(WorldError::Deadlock)?.min(branches_at);
                }
                count => {
                    let chosen =
                        if count == 1 { 0 } else { self.schedule.next_u64() % count as u64 };
                    self.run_thread(ready[chosen as usize], next_event.unwrap_or(u64::MAX))?;
                }
            }
        };
        self.end_all();
        self.relay.finish();
        self.log.flush().map_err(WorldError::Log)?;
        self.enclosure.save(self.options.keeps_data).map_err(WorldError::Log)?;
        Ok(Ended {
            status,
            virtual_time: Duration::from_nanos(self.clock.now),
            real_time: real_time() - began,
            calls: self.log.records,
            hash: self.log.hash,
            fingerprint: Fingerprint::now(&self.code),
        })
    }

    /// The threads that can run, and the time at which something happens although none does.
    fn survey(&self) -> (Vec<Id>, Option<u64>) {
        let mut ready = Vec::new();
        let others = [self.network.next_event(), self.timers.next(), self.next_alarm()];
        let mut next = others.into_iter().flatten().min().unwrap_or(u64::MAX);
        let is_any_paused = self.nodes.values().any(|node| node.is_paused);
        for (&id, thread) in &self.threads {
            if is_any_paused && self.is_paused(thread) {
                continue;
            }
            match thread.state {
                State::Ready(_) => ready.push(id),
                State::Waiting(_, deadline) => next = next.min(deadline),
            }
        }
        (ready, (next != u64::MAX).then(|| next.max(self.clock.now)))
    }

    fn is_paused(&self, thread: &Thread) -> bool {
        let node = self.processes.get(&thread.process).and_then(|it| self.nodes.get(&it.node));
        node.is_some_and(|node| node.is_paused)
    }

    /// Makes threads ready whose time has come, or whose descriptors are.
    fn wake(&mut self) -> Result<(), WorldError> {
        let mut polls = Vec::new();
        let mut owners = Vec::new();
        let mut woken = Vec::new();
        for (&id, thread) in &self.threads {
            let State::Waiting(wait, deadline) = &thread.state else { continue };
            if *deadline <= self.clock.now {
                woken.push(id);
                continue;
            }
            match wait {
                Wait::Descriptors(watched) => {
                    for it in watched {
                        polls.push(libc::pollfd {
                            fd: it.file.as_raw_fd(),
                            events: it.events.bits(),
                            revents: 0,
                        });
                        owners.push(id);
                    }
                }
                Wait::Connection(connection) if self.network.outcome(*connection).is_some() => {
                    woken.push(id);
                }
                _ => {}
            }
        }
        if !polls.is_empty() {
            // SAFETY: the pointer and the length are those of the vector; no waiting.
            unsafe { libc::poll(polls.as_mut_ptr(), polls.len() as libc::nfds_t, 0) };
            let ready = polls.iter().zip(&owners).filter(|(poll, _)| poll.revents != 0);
            woken.extend(ready.map(|(_, id)| *id));
        }
        for id in woken {
            if let Some(thread) = self.threads.get_mut(&id)
                && let State::Waiting(wait, _) = &thread.state
            {
                thread.state = State::Ready(wait.then());
            }
        }
        Ok(())
    }

    /// Lets one thread run until it waits, ends, or was long enough.
    fn run_thread(&mut self, id: Id, next_event: u64) -> Result<(), WorldError> {
        for _ in 0..SLICE {
            let Some(thread) = self.threads.get_mut(&id) else { return Ok(()) };
            let State::Ready(next) = thread.state else { return Ok(()) };
            thread.state = State::Ready(Next::Run);
            if next == Next::Again {
                if self.look_at_call(id)? {
                    return Ok(());
                }
                continue;
            }
            let limit = next_event.min(self.clock.now + CLOCK_SLICE);
            let stop = self.resume(id, next, limit)?;
            match stop {
                Stop::Ended(status) => {
                    self.thread_ended(id, status)?;
                    return Ok(());
                }
                Stop::Call => {
                    self.clock.pass(CALL_COST);
                    let Some(thread) = self.threads.get_mut(&id) else { return Ok(()) };
                    thread.call = thread.tracee.registers().map_err(WorldError::Trace)?;
                    thread.number = thread.call.orig_rax.cast_signed();
                    (thread.deadline, thread.data, thread.is_counted) = (None, 0, false);
                    if self.look_at_call(id)? {
                        return Ok(());
                    }
                }
                Stop::CallEnd => self.call_ended(id)?,
                Stop::Made { waits } => self.thread_made(id, waits)?,
                Stop::Signal(signal) => self.signalled(id, signal)?,
                Stop::BusyWait => {
                    if let Some(thread) = self.threads.get_mut(&id) {
                        thread.state = State::Waiting(Wait::Busy, self.clock.now + BUSY_WAIT_PAUSE);
                    }
                }
                Stop::Executed | Stop::Other => {}
            }
        }
        Ok(())
    }

    /// Continues a thread, and waits for its next stop.
    fn resume(&mut self, id: Id, next: Next, limit: u64) -> Result<Stop, WorldError> {
        let thread = self.threads.get_mut(&id).ok_or(WorldError::Lost)?;
        let (tracee, signal) = (thread.tracee, std::mem::take(&mut thread.signal));
        match next {
            Next::Answer(result) => {
                let mut registers = thread.call;
                (registers.orig_rax, registers.rax) = (u64::MAX, result.cast_unsigned());
                tracee.set_registers(&registers).map_err(WorldError::Trace)?;
                self.record(id, result)?;
            }
            Next::Perform => thread.in_call = true,
            Next::Leave => self.record(id, 0)?,
            Next::Run | Next::Again | Next::BusyWait => {}
        }
        let Some(thread) = self.threads.get(&id) else { return Err(WorldError::Lost) };
        let node = self.processes.get(&thread.process).map_or(0, |process| process.node);
        let until = if thread.in_call { Until::CallEnd } else { Until::Event };
        self.clock.show(node, limit);
        let stop = if next == Next::BusyWait {
            self.continue_busy_wait(tracee)
        } else {
            tracee.resume(until, signal).map_err(WorldError::Trace)?;
            if self.leaves_first(id) {
                return Ok(Stop::Other);
            }
            self.wait_for_stop(tracee)
        };
        let stop = stop.map_err(|why| self.no_stop(id, why))?;
        self.clock.take(node);
        Ok(stop)
    }

    /// Explains why a thread did not stop.
    pub(crate) fn no_stop(&self, id: Id, why: NoStop) -> WorldError {
        let tracee = self.threads.get(&id).map(|thread| thread.tracee.0);
        match why {
            NoStop::Failed(error) => WorldError::Trace(error),
            NoStop::Runs(time) => {
                let name = tracee.and_then(|tracee| self.enclosure.about(tracee, "comm").ok());
                let name = String::from_utf8_lossy(&name.unwrap_or_default()).trim().to_owned();
                WorldError::Spins { program: name, thread: id, seconds: time.as_secs() }
            }
        }
    }

    /// Decides about the current call of a thread. Returns whether another thread should run.
    fn look_at_call(&mut self, id: Id) -> Result<bool, WorldError> {
        let number = self.threads.get(&id).map_or(-1, |thread| thread.number);
        if self.crashes_before(id, number)? {
            return Ok(true);
        }
        let action = match self.begin_call(id) {
            Ok(action) => action,
            Err(Trouble::Errno(errno)) => Action::Go(Next::Answer(-i64::from(errno))),
            Err(Trouble::World(error)) => return Err(error),
        };
        let Some(action) = self.crashes_after(id, action)? else { return Ok(true) };
        let (state, gives_way) = match action {
            Action::Go(next) => (State::Ready(next), false),
            Action::GiveWay(result) => (State::Ready(Next::Answer(result)), true),
            Action::Wait(wait, deadline) => (State::Waiting(wait, deadline), true),
        };
        if let Some(thread) = self.threads.get_mut(&id) {
            thread.state = state;
        }
        Ok(gives_way)
    }

    fn call_ended(&mut self, id: Id) -> Result<(), WorldError> {
        let thread = self.threads.get_mut(&id).ok_or(WorldError::Lost)?;
        thread.in_call = false;
        let tracee = thread.tracee;
        let mut registers = tracee.registers().map_err(WorldError::Trace)?;
        let result = registers.rax.cast_signed();
        if std::mem::take(&mut thread.rewritten) {
            let call = &thread.call;
            (registers.rdi, registers.rsi, registers.rdx) = (call.rdi, call.rsi, call.rdx);
            (registers.r10, registers.r8, registers.r9) = (call.r10, call.r8, call.r9);
            tracee.set_registers(&registers).map_err(WorldError::Trace)?;
        }
        if let Some((address, bytes)) = thread.borrowed.take() {
            tracee.write(address, &bytes).map_err(WorldError::Trace)?;
        }
        match self.end_call(id, result) {
            Ok(()) | Err(Trouble::Errno(_)) => {}
            Err(Trouble::World(error)) => return Err(error),
        }
        self.record(id, result)?;
        self.crash_at_end(id)
    }

    /// Adds the current call of a thread to the log.
    fn record(&mut self, id: Id, result: i64) -> Result<(), WorldError> {
        let Some(thread) = self.threads.get(&id) else { return Ok(()) };
        let call = &thread.call;
        // A node's first program is executed from the memory of this process.
        let counted = if thread.number == libc::SYS_execve { 0 } else { 4 };
        let arguments = [call.rdi, call.rsi, call.rdx, call.r10];
        let arguments = arguments[..counted]
            .iter()
            .fold(0, |before, argument| hash(before, &argument.to_le_bytes()));
        let record = Record {
            time: self.clock.now,
            result,
            arguments: short(arguments),
            data: short(thread.data),
            call: u16::try_from(thread.number).unwrap_or(EVENT - 1),
            node: self.processes.get(&thread.process).map_or(0, |process| process.node),
            thread: id,
        };
        self.log.write(record).map_err(WorldError::Log)
    }

    /// Adds an event of the world to the log.
    pub(crate) fn record_event(&mut self, node: u16, text: &str) -> Result<(), WorldError> {
        let data = short(hash(0, text.as_bytes()));
        let record = Record { time: self.clock.now, data, call: EVENT, node, ..Record::default() };
        self.log.write(record).map_err(WorldError::Log)
    }

    /// Notes data of the current call for the log.
    pub(crate) fn saw(&mut self, id: Id, data: &[u8]) {
        if let Some(thread) = self.threads.get_mut(&id) {
            thread.data = hash(thread.data, data);
        }
    }

    /// Starts the main process of a node.
    pub(crate) fn start_node(&mut self, node: u16, program: &Program) -> Result<(), WorldError> {
        self.clock.create(node).map_err(WorldError::Trace)?;
        let tracee = start(program, &self.options)?;
        let process = self.add_process(node, tracee)?;
        self.add_thread(tracee, process);
        let seed = self.options.seed;
        let random = || random(seed, &format!("node {node}"));
        let node = self.nodes.entry(node).or_insert_with(|| Node {
            main: None,
            status: None,
            is_paused: false,
            random: random(),
        });
        (node.main, node.status, node.is_paused) = (Some(process), None, false);
        Ok(())
    }

    pub(crate) fn add_process(
        &mut self,
        node: u16,
        tracee: crate::tracee::Tracee,
    ) -> Result<Id, WorldError> {
        let inside = self.enclosure.inner_id(tracee.0).map_err(WorldError::Trace)?;
        let process = Process::new(node, tracee.0, inside).map_err(WorldError::Trace)?;
        let id = self.next_process;
        self.next_process += 1;
        self.processes.insert(id, process);
        Ok(id)
    }

    pub(crate) fn add_thread(&mut self, tracee: crate::tracee::Tracee, process: Id) -> Id {
        let id = self.next_thread;
        self.next_thread += 1;
        self.threads.insert(id, Thread::new(tracee, process));
        if let Some(process) = self.processes.get_mut(&process) {
            process.threads.insert(id);
        }
        id
    }

    /// Draws all further choices from another seed.
    fn reseed(&mut self, seed: u64) {
        self.schedule = random(seed, "schedule");
        self.network.random = random(seed, "network");
        for (number, node) in &mut self.nodes {
            node.random = random(seed, &format!("branch of node {number}"));
        }
    }

    fn signal_first_program(&mut self, signal: i32) {
        let main = self.nodes.get(&0).and_then(|node| node.main);
        if let Some(process) = main.and_then(|main| self.processes.get(&main)) {
            // SAFETY: passes numbers only.
            unsafe { libc::kill(process.outside, signal) };
        }
        self.wake_signalled();
    }
}

/// Descriptors become readable.
pub(crate) const READABLE: PollFlags = PollFlags::POLLIN;
