//! The system calls of the programs in a world.
//!
//! Most calls are performed by the kernel. Those that depend on time, chance or other processes are
//! answered here, and those that would wait are performed once they do not.

#![allow(non_upper_case_globals, reason = "the names of system calls in patterns")]

mod aio;
mod datagrams;
mod descriptors;
mod events;
mod file_io;
mod file_status;
mod file_uses;
mod files;
mod futex;
mod host_links;
mod host_writes;
mod mappings;
mod memory;
mod names;
mod on_disks;
mod processes;
pub(crate) mod refusals;
mod signal_files;
mod sockets;
mod stand_ins;
mod syncs;
mod time;
mod timers;
mod transfers;
mod waits;

use libc::*;

pub(crate) use self::on_disks::FileCalls;
pub(crate) use self::processes::Mapping;
pub(crate) use self::transfers::{is_read, is_ready, is_transfer};
use crate::ptrace::tracee::{Tracee, arguments, set_arguments};
use crate::record::call_names;
use crate::requests::CALL as ORDER;
use crate::tracer::tables::{Id, Next, Process, Thread};
use crate::tracer::world::{Action, Trouble, World};

const SENDS_SIGNAL: [i64; 6] = [
    SYS_kill,
    SYS_tkill,
    SYS_tgkill,
    SYS_rt_sigqueueinfo,
    SYS_rt_tgsigqueueinfo,
    SYS_pidfd_send_signal,
];

/// Fails the current call with this errno.
fn refuse<T>(errno: i32) -> Result<T, Trouble> {
    Err(Trouble::Errno(errno))
}

/// Makes the current call return this result.
fn answer(result: i64) -> Result<Action, Trouble> {
    Ok(Action::Go(Next::Answer(result)))
}

/// The kernel performs the call, and [`World::end_call`] sees its end.
fn perform() -> Result<Action, Trouble> {
    Ok(Action::Go(Next::Perform))
}

impl World {
    /// The thread that makes the current call.
    fn caller(&self, id: Id) -> Result<&Thread, Trouble> {
        self.threads.get(&id).ok_or(Trouble::Errno(ESRCH))
    }

    fn caller_mut(&mut self, id: Id) -> Result<&mut Thread, Trouble> {
        self.threads.get_mut(&id).ok_or(Trouble::Errno(ESRCH))
    }

    fn process_of(&self, id: Id) -> Result<&Process, Trouble> {
        self.processes.get(&self.caller(id)?.process).ok_or(Trouble::Errno(ESRCH))
    }

    fn process_of_mut(&mut self, id: Id) -> Result<&mut Process, Trouble> {
        let process = self.caller(id)?.process;
        self.processes.get_mut(&process).ok_or(Trouble::Errno(ESRCH))
    }

    fn node_of(&self, id: Id) -> u16 {
        self.caller(id).map_or(0, |thread| thread.node)
    }

    /// The caller, and the arguments of its call.
    fn call_of(&self, id: Id) -> Result<(Tracee, [u64; 6]), Trouble> {
        let thread = self.caller(id)?;
        Ok((thread.tracee, arguments(&thread.call)))
    }

    /// Gives the kernel other arguments than those of the program, which never sees them.
    fn rewrite(&mut self, id: Id, number: i64, arguments: [u64; 6]) -> Result<(), Trouble> {
        let thread = self.threads.get_mut(&id).ok_or(Trouble::Errno(ESRCH))?;
        let mut registers = thread.call;
        registers.orig_rax = number.cast_unsigned();
        set_arguments(&mut registers, arguments);
        thread.tracee.set_registers(&registers)?;
        thread.rewritten = true;
        Ok(())
    }

    /// The kernel performs the call, and its result matters only in a full log.
    fn leave(&self) -> Result<Action, Trouble> {
        Ok(Action::Go(if self.options.full_log { Next::Perform } else { Next::Leave }))
    }

    /// Decides how to handle the system call that a thread has just begun.
    pub(crate) fn begin_call(&mut self, id: Id) -> Result<Action, Trouble> {
        let number = self.caller(id)?.number;
        if let Some(action) = self.call_on_file(id, number)? {
            return Ok(action);
        }
        if let Some(action) = self.call_on_disk(id, number)? {
            return Ok(action);
        }
        match number {
            ORDER => self.handle_request(id),
            SYS_clock_gettime | SYS_clock_getres | SYS_gettimeofday | SYS_time | SYS_times
            | SYS_getrusage | SYS_sysinfo => self.read_clock(id, number),
            SYS_nanosleep | SYS_clock_nanosleep => self.sleep(id, number),
            SYS_alarm | SYS_setitimer | SYS_getitimer => self.set_alarm(id, number),
            SYS_timerfd_create => self.create_timer_file(id),
            SYS_timer_create => self.create_timer(id),
            SYS_timerfd_settime | SYS_timerfd_gettime | SYS_timer_settime | SYS_timer_gettime
            | SYS_timer_getoverrun | SYS_timer_delete => self.at_timer(id, number),
            SYS_signalfd4 => self.signal_file(id),
            SYS_futex => self.futex(id),
            SYS_epoll_wait | SYS_epoll_pwait | SYS_epoll_pwait2 => self.epoll_wait(id, number),
            SYS_poll | SYS_ppoll => self.poll(id, number),
            SYS_select | SYS_pselect6 => self.select(id, number),
            _ if transfers::is_read(number) || transfers::is_write(number) => {
                self.read_or_write(id, number)
            }
            SYS_sendfile | SYS_splice | SYS_tee | SYS_vmsplice => self.move_bytes(id, number),
            SYS_flock | SYS_semop | SYS_msgsnd | SYS_msgrcv => self.perform_or_sleep(id),
            SYS_semtimedop | SYS_mq_timedsend | SYS_mq_timedreceive => {
                self.try_until_timeout(id, number)
            }
            SYS_wait4 | SYS_waitid => self.wait_for_child(id, number),
            SYS_pause | SYS_rt_sigsuspend | SYS_rt_sigtimedwait => self.wait_for_signal(id, number),
            SYS_socket => self.socket(id),
            SYS_accept | SYS_accept4 => self.accept(id, number),
            SYS_bind | SYS_connect | SYS_listen | SYS_shutdown | SYS_getsockname
            | SYS_getpeername | SYS_setsockopt | SYS_getsockopt => self.at_socket(id, number),
            SYS_open | SYS_openat => self.open(id, number),
            SYS_getdents64 => self.getdents(id),
            SYS_fallocate => self.fallocate(id),
            SYS_close | SYS_close_range | SYS_dup2 | SYS_dup3 => self.close(id, number),
            SYS_ioctl | SYS_fcntl => self.fcntl_or_ioctl(id, number),
            SYS_readahead | SYS_fadvise64 => self.count_stop(id).and_then(|()| self.leave()),
            SYS_sched_yield => self.give_way(id),
            SYS_exit | SYS_exit_group => Ok(Action::Go(Next::Leave)),
            _ if SENDS_SIGNAL.contains(&number) => self.kill(id, number),
            SYS_set_tid_address
            | SYS_getrandom
            | SYS_getcpu
            | SYS_sched_getscheduler
            | SYS_sched_getaffinity
            | SYS_sched_setaffinity => self.about_process(id, number),
            // Programs cope without these. They would hide waits from the tracer, or share time
            // and memory with the machine.
            SYS_rseq | SYS_io_uring_setup | SYS_perf_event_open | SYS_userfaultfd
            | SYS_futex_waitv | SYS_openat2 => {
                self.refuse_call(id, &call_names::name(number), ENOSYS)
            }
            SYS_ptrace | SYS_sethostname | SYS_clock_settime | SYS_settimeofday | SYS_adjtimex
            | SYS_clock_adjtime => self.refuse_call(id, &call_names::name(number), EPERM),
            _ => perform(),
        }
    }

    /// Removes host-specific information from the result of a call that the kernel has performed.
    pub(crate) fn end_call(&mut self, id: Id, result: i64) -> Result<(), Trouble> {
        let (tracee, arguments) = self.call_of(id)?;
        let number = self.caller(id)?.number;
        match number {
            SYS_execve | SYS_execveat if result == 0 => self.handle_exec(id)?,
            SYS_chroot | SYS_move_mount if result == 0 => self.root_changed(id)?,
            SYS_wait4 | SYS_waitid => self.end_wait(id, result)?,
            SYS_semtimedop | SYS_mq_timedsend | SYS_mq_timedreceive => {
                self.end_try(id, number, result)?
            }
            SYS_ppoll | SYS_pselect6 => self.write_time_left(id)?,
            _ if SENDS_SIGNAL.contains(&number) => self.end_kill(id, number)?,
            SYS_socket if result >= 0 => self.end_socket(id, result as i32)?,
            SYS_bind if result == 0 => self.end_bind(id)?,
            SYS_accept | SYS_accept4 if result >= 0 => self.end_accept(id, result as i32)?,
            SYS_signalfd4 if result >= 0 => self.end_signal_file(id, result as i32)?,
            SYS_timerfd_create if result >= 0 => self.end_timer_file(id, result as i32)?,
            SYS_mmap if result > 0 && arguments[2] & PROT_EXEC as u64 != 0 => {
                let start = result.cast_unsigned();
                self.prepare_code(id, start..start + arguments[1])?;
            }
            SYS_stat | SYS_lstat | SYS_fstat | SYS_newfstatat | SYS_statx | SYS_getdents64
            | SYS_statfs | SYS_fstatfs | SYS_uname
                if result >= 0 =>
            {
                self.hide_machine(id, number, result)?;
            }
            SYS_open | SYS_openat | SYS_dup | SYS_epoll_create | SYS_epoll_create1
            | SYS_eventfd2 | SYS_memfd_create
                if result >= 0 =>
            {
                let descriptor = i32::try_from(result).unwrap_or(-1);
                self.process_of_mut(id)?.forget(descriptor);
            }
            SYS_read | SYS_recvfrom | SYS_pread64 if result > 0 && self.options.full_log => {
                let mut bytes = vec![0; usize::try_from(result).unwrap_or(0)];
                tracee.read(arguments[1], &mut bytes)?;
                self.record_call_data(id, &bytes);
            }
            _ => {}
        }
        if transfers::is_transfer(number) { self.end_transfer(id, number, result) } else { Ok(()) }
    }
}
