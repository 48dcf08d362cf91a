//! Calls about processes, signals and the processor.

use std::ops::Range;
use std::rc::Rc;

use libc::*;
use rand::Rng;

use super::{answer, perform, refuse};
use crate::api::fixed_places::is_input;
use crate::api::places;
use crate::debugging::breakpoints::Armed;
use crate::direct::Direct;
use crate::enclosure::roots::Root;
use crate::ptrace::{replace_random, throws};
use crate::scheduler::timers::Name;
use crate::tracer::tables::Id;
use crate::tracer::world::{Action, Trouble, World};
use crate::{WorldError, clock};

/// Keys of the auxiliary vector (getauxval(3)).
const AUX_RANDOM: u64 = 25;
const AUX_VDSO: u64 = 33;
/// Maximum number of stack words before the auxiliary vector: arguments and environment.
const STACK_WORDS_MAX: u64 = 1 << 16;

impl World {
    pub(super) fn about_process(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (tracee, [first, second, third, ..]) = self.call_of(id)?;
        match number {
            SYS_set_tid_address => {
                if let Some(thread) = self.threads.get_mut(&id) {
                    thread.clears = first;
                }
                perform()
            }
            SYS_getrandom => {
                let length = usize::try_from(second).unwrap_or(0).min(1 << 20);
                let bytes = self.random_bytes(self.node_of(id), length);
                tracee.write(first, &bytes)?;
                self.record_call_data(id, &bytes);
                answer(length as i64)
            }
            // Threads never run at the same time, so all may be on the first processor.
            SYS_getcpu => {
                for address in [first, second].into_iter().filter(|address| *address != 0) {
                    tracee.write(address, &[0; 4])?;
                }
                answer(0)
            }
            // The policy that makes switches cheap is the tracer's business.
            SYS_sched_getscheduler => answer(SCHED_OTHER.into()),
            SYS_sched_getaffinity if second < 8 => refuse(EINVAL),
            SYS_sched_getaffinity => {
                tracee
                    .write_words(third, &[u64::MAX >> (u64::BITS - self.schedule.processors())])?;
                answer(8)
            }
            _ => answer(0),
        }
    }

    /// Random bytes for the programs of a node.
    pub(crate) fn random_bytes(&mut self, node: u16, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length];
        if let Some(node) = self.nodes.get_mut(&node) {
            node.random.fill_bytes(&mut bytes);
        }
        bytes
    }

    /// kill(2) and its relatives. The kernel sends the signal, unless it is one that ends a process at once.
    pub(super) fn kill(&mut self, id: Id, number: i64) -> Result<Action, Trouble> {
        let (_, [first, second, third, ..]) = self.call_of(id)?;
        let signal =
            if matches!(number, SYS_tgkill | SYS_rt_tgsigqueueinfo) { third } else { second };
        if number == SYS_kill
            && let Some(target) = self.process_with_inner_id(first as i32)
            && self.signal_to_file(target, signal as i32, self.process_of(id)?.inside)?
        {
            return answer(0);
        }
        if signal as i32 != SIGKILL {
            return perform();
        }
        let target = match number {
            SYS_pidfd_send_signal => {
                self.inner_id_of_pidfd(id, first as i32).ok_or(Trouble::Errno(ESRCH))?
            }
            _ => first as i32,
        };
        let own = self.caller(id)?.process;
        let own_group = getpgid_of(self.process_of(id)?.outside);
        let node = self.node_of(id);
        let targets: Vec<Id> = self
            .processes
            .iter()
            .filter(|(other, process)| match target {
                1.. => process.inside == target,
                0 => getpgid_of(process.outside) == own_group,
                -1 => process.node == node && **other != own,
                // A group has the id of its first process.
                _ => {
                    let group = getpgid_of(process.outside);
                    self.processes.values().any(|it| it.inside == -target && it.outside == group)
                }
            })
            .map(|(other, _)| *other)
            .collect();
        for target in targets.iter().filter(|target| **target != own) {
            self.kill_process(*target)?;
        }
        // The kernel knows the processes that have ended, and ends the caller.
        if targets.is_empty() || targets.contains(&own) { perform() } else { answer(0) }
    }

    fn process_with_inner_id(&self, inner: i32) -> Option<Id> {
        self.processes.iter().find(|(_, process)| process.inside == inner).map(|(id, _)| *id)
    }

    /// The pid, inside the simulation, of the process to which a pidfd of the caller refers.
    fn inner_id_of_pidfd(&self, id: Id, descriptor: i32) -> Option<i32> {
        let info = self
            .enclosure
            .read_proc_file(self.caller(id).ok()?.tracee.0, &format!("fdinfo/{descriptor}"))
            .ok()?;
        let info = String::from_utf8_lossy(&info);
        let ids = info.lines().find_map(|line| line.strip_prefix("NSpid:"))?;
        ids.split_ascii_whitespace().last()?.parse().ok().filter(|inner| *inner > 0)
    }

    /// Wakes the receivers of a signal that the kernel has sent for the caller.
    pub(super) fn end_kill(&mut self, id: Id, number: i64) -> Result<(), Trouble> {
        let first = self.call_of(id)?.1[0] as i32;
        let is_process = !matches!(number, SYS_tkill | SYS_pidfd_send_signal);
        let receivers = match self.process_with_inner_id(first).filter(|_| is_process) {
            Some(process) => vec![process],
            None => self.processes.keys().copied().collect(),
        };
        for process in receivers {
            self.wake_signalled(process);
        }
        Ok(())
    }

    /// Prepares a process that has just executed a program.
    pub(super) fn handle_exec(&mut self, id: Id) -> Result<(), Trouble> {
        let process = self.caller(id)?.process;
        let node = self.node_of(id);
        self.end_vfork(process);
        self.timers.remove(process, |name| name != Name::Alarm);
        let known = self.process_of_mut(id)?;
        known.forget_all();
        known.signal_files.clear();
        known.direct = Direct::default();
        known.armed = Armed::default();
        let tracee = self.caller(id)?.tracee;
        let stack = tracee.registers()?.rsp;
        let word = |index: u64| tracee.read_words::<1>(stack + 8 * index).map(|[word]| word);
        let first =
            if word(0)? > 1 { tracee.read_string(word(2)?, PATH_MAX as usize).ok() } else { None };
        let is_launcher = first
            .zip(self.launcher_argument.as_ref())
            .is_some_and(|(first, known)| first == known.as_bytes());
        self.process_of_mut(id)?.is_launcher = is_launcher;
        // The number of arguments, the arguments, 0, the environment, 0, the auxiliary vector.
        let mut at = word(0)? + 2;
        while word(at)? != 0 && at < STACK_WORDS_MAX {
            at += 1;
        }
        at += 1;
        let mut vdso = None;
        while at < STACK_WORDS_MAX {
            match (word(at)?, word(at + 1)?) {
                (0, _) => break,
                (AUX_VDSO, address) => vdso = Some(address),
                (AUX_RANDOM, address) => {
                    let random = self.random_bytes(node, 16);
                    tracee.write(address, &random)?;
                }
                _ => {}
            }
            at += 2;
        }
        if let Some(vdso) = vdso {
            clock::replace(tracee, vdso, &self.clock.file(node)).map_err(|error| {
                WorldError::Tracer(format!(
                    "cannot give {} the simulated clock: {error}\n\
                     hint: a program that changes its root folder must keep {} there",
                    self.program_of(id),
                    places::ROOT
                ))
            })?;
        }
        self.prepare_code(id, 0..u64::MAX)
    }

    /// Notes that the caller has changed its root folder, or the mounts below it.
    pub(super) fn root_changed(&mut self, id: Id) -> Result<(), Trouble> {
        let root = Root::read(&self.enclosure, self.caller(id)?.tracee.0)?;
        self.process_of_mut(id)?.root = root.map(Rc::new);
        Ok(())
    }

    /// Patches the code mapped in this range: replaces instructions that draw random numbers or throw exceptions.
    pub(super) fn prepare_code(&mut self, id: Id, within: Range<u64>) -> Result<(), Trouble> {
        let tracee = self.caller(id)?.tracee;
        let maps = self.enclosure.read_proc_file(tracee.0, "maps")?;
        for mapping in String::from_utf8_lossy(&maps).lines().filter_map(Mapping::parse) {
            if !mapping.is_code || !within.contains(&mapping.start) {
                continue;
            }
            let places = match self.random_places.get(&mapping.key()) {
                Some(places) => places.clone(),
                None => {
                    self.code.insert(mapping.file.to_owned());
                    let Mapping { start, end, offset, file, .. } = mapping;
                    let question = format!("RDRAND in {} bytes at {offset}", end - start);
                    let find = || replace_random::find(tracee, start, end);
                    let found = self.cache.get(file.as_ref(), &question, find)?;
                    self.random_places.insert(mapping.key(), found.clone());
                    found
                }
            };
            for place in places {
                replace_random::replace(tracee, mapping.start + place)?;
            }
            let unwinder = self.unwinders.entry(mapping.key());
            let unwinder = *unwinder.or_insert_with(|| throws::find_unwinder(mapping.file));
            throws::patch_unwinder(tracee, &mapping, unwinder)?;
        }
        self.process_of_mut(id)?.armed.note_code();
        Ok(())
    }
}

/// A line of /proc/PID/maps about a file.
pub(crate) struct Mapping<'a> {
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) is_code: bool,
    pub(crate) offset: u64,
    inode: u64,
    pub(crate) file: &'a str,
}

impl Mapping<'_> {
    /// `7f0000000000-7f0000021000 r-xp 00001000 00:01 12345   /lib/x.so`; none for other memory.
    pub(crate) fn parse(line: &str) -> Option<Mapping<'_>> {
        let number = |text| u64::from_str_radix(text, 16).ok();
        let mut words = line.split_ascii_whitespace();
        let (start, end) = words.next()?.split_once('-')?;
        let is_code = words.next()?.contains('x');
        let offset = number(words.next()?)?;
        let inode = words.nth(1)?.parse().ok()?;
        let file = &line[line.find('/')?..];
        let (start, end) = (number(start)?, number(end)?);
        let is_clock = file.starts_with(places::ROOT)
            && !file.starts_with(places::IMAGES)
            && !is_input(file.as_ref());
        (inode != 0 && !is_clock).then_some(Mapping { start, end, is_code, offset, inode, file })
    }

    /// The address of a file offset, if this mapping contains it.
    pub(crate) fn address_of(&self, offset: u64) -> Option<u64> {
        Some(self.start + offset.checked_sub(self.offset)?).filter(|address| *address < self.end)
    }

    /// Identifies the mapped code across all processes that map it.
    fn key(&self) -> (u64, u64, u64) {
        (self.inode, self.offset, self.end - self.start)
    }
}

fn getpgid_of(process: i32) -> i32 {
    // SAFETY: passes a number only.
    unsafe { getpgid(process) }
}
