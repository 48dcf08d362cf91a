//! Starts programs that are traced from their first instruction.

use std::ffi::{CString, OsStr, OsString};
use std::fs::File;
use std::io;
use std::mem::offset_of;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use nix::unistd::{ForkResult, fork};

use crate::enclosure::node_machine::NodeMachine;
use crate::ptrace::tracee::Tracee;
use crate::{WorldError, WorldOptions, direct};

/// A program to start.
#[derive(Debug, Clone)]
pub(crate) struct Program {
    pub(crate) file: PathBuf,
    /// Its arguments, with its name.
    pub(crate) arguments: Vec<OsString>,
    pub(crate) environment: Vec<(OsString, OsString)>,
    pub(crate) folder: PathBuf,
    /// File to which its output is appended.
    pub(crate) log: PathBuf,
}

impl Program {
    /// Turns `env NAME=VALUE... /PROGRAM` into that program with those variables. Most nodes start in this way, and a
    /// traced start of `env` costs as much as that of a small server.
    pub(crate) fn skip_env(&mut self) {
        let [name, words @ ..] = &self.arguments[..] else { return };
        let variables = words.iter().map_while(|word| word.to_str()?.split_once('='));
        let variables = Vec::from_iter(variables.take_while(|(name, _)| !name.starts_with('-')));
        let command = &words[variables.len()..];
        if name != "env" || command.first().is_none_or(|file| !file.as_bytes().starts_with(b"/")) {
            return;
        }
        for (name, value) in variables {
            self.environment.retain(|(other, _)| other != name);
            self.environment.push((name.into(), value.into()));
        }
        (self.file, self.arguments) = (command[0].clone().into(), command.to_vec());
    }
}

/// System calls that depend on nothing and never wait. The tracer sees them in a full log only.
const UNSEEN: [i64; 14] = [
    libc::SYS_rt_sigaction,
    libc::SYS_rt_sigprocmask,
    libc::SYS_sigaltstack,
    libc::SYS_mprotect,
    libc::SYS_munmap,
    libc::SYS_madvise,
    libc::SYS_brk,
    libc::SYS_lseek,
    libc::SYS_getpid,
    libc::SYS_gettid,
    libc::SYS_arch_prctl,
    libc::SYS_set_robust_list,
    libc::SYS_epoll_ctl,
    libc::SYS_sync_file_range,
];

/// Forks a process that executes the program once it is resumed. The calling process must have one
/// thread.
pub(crate) fn start(
    program: &Program,
    output: &File,
    machine: Option<&NodeMachine>,
    options: &WorldOptions,
) -> Result<Tracee, WorldError> {
    let failed = |what| move |source| WorldError::Start { what, source };
    let text = |text: &OsStr| CString::new(text.as_bytes()).map_err(io::Error::from);
    let file = text(program.file.as_os_str()).map_err(failed("pass the program"))?;
    let arguments: Result<Vec<_>, _> =
        program.arguments.iter().map(|argument| text(argument)).collect();
    let arguments = arguments.map_err(failed("pass the arguments"))?;
    let environment = program.environment.iter().map(|(name, value)| {
        let pair = [name.as_bytes(), b"=", value.as_bytes()].concat();
        text(OsStr::from_bytes(&pair))
    });
    let environment = environment.collect::<Result<Vec<_>, _>>();
    let environment = environment.map_err(failed("pass the environment"))?;
    let null = File::open("/dev/null").map_err(failed("open /dev/null"))?;
    let filter = filter(options);
    // SAFETY: this process has one thread.
    match unsafe { fork() }.map_err(|errno| failed("fork")(errno.into()))? {
        ForkResult::Parent { child } => {
            let tracee = Tracee(child.as_raw());
            // The stop before the filter is installed.
            tracee.wait().and_then(|_| tracee.set_options()).map_err(failed("trace a program"))?;
            Ok(tracee)
        }
        ForkResult::Child => {
            let entered = machine.map_or(Ok(()), NodeMachine::enter);
            let result = entered.and_then(|()| prepare(&null, output, &program.folder, &filter));
            if result.is_ok() {
                // Like `env`, this runs a script without a first line `#!` in a shell.
                let _ = nix::unistd::execvpe(&file, &arguments, &environment);
            }
            let error = io::Error::last_os_error();
            let message = format!("cannot execute {}: {error}\n", program.file.display());
            // SAFETY: writes a string, and ends without running anything of the parent.
            unsafe {
                libc::write(2, message.as_ptr().cast(), message.len());
                libc::_exit(127)
            }
        }
    }
}

/// Makes this process ready for the program.
fn prepare(null: &File, log: &File, folder: &Path, filter: &[libc::sock_filter]) -> io::Result<()> {
    nix::unistd::setsid()?;
    resources::limits::pin_for_simulation()?;
    std::env::set_current_dir(folder)?;
    let check = |result: i64| match result {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    };
    let program = libc::sock_fprog {
        len: u16::try_from(filter.len()).map_err(io::Error::other)?,
        filter: filter.as_ptr().cast_mut(),
    };
    // SAFETY: each call gets numbers, or pointers to values that live until it returns.
    unsafe {
        check(libc::dup2(null.as_raw_fd(), 0).into())?;
        check(libc::dup2(log.as_raw_fd(), 1).into())?;
        check(libc::dup2(log.as_raw_fd(), 2).into())?;
        check(libc::syscall(libc::SYS_close_range, 3, u32::MAX, 0))?;
        for signal in 1..=libc::SIGRTMAX() {
            libc::signal(signal, libc::SIG_DFL);
        }
        let mut none: libc::sigset_t = std::mem::zeroed();
        libc::sigemptyset(&raw mut none);
        check(libc::sigprocmask(libc::SIG_SETMASK, &raw const none, std::ptr::null_mut()).into())?;
        check(libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong).into())?;
        // Reading the time-stamp counter becomes a signal, which the tracer answers.
        check(libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV, 0, 0, 0).into())?;
        check(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0).into())?;
        check(libc::ptrace(libc::PTRACE_TRACEME, 0, 0, 0))?;
        check(libc::raise(libc::SIGSTOP).into())?;
        check(libc::syscall(
            libc::SYS_seccomp,
            libc::SECCOMP_SET_MODE_FILTER,
            0,
            &raw const program,
        ))
    }
}

/// The seccomp filter: which system calls stop the program.
fn filter(options: &WorldOptions) -> Vec<libc::sock_filter> {
    let code = |code: u32, value: u32, yes: u8, no: u8| libc::sock_filter {
        code: code as u16,
        jt: yes,
        jf: no,
        k: value,
    };
    let load = |at: usize| code(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, at as u32, 0, 0);
    let equal = |value: i64, yes, no| {
        code(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, value as u32, yes, no)
    };
    let give = |value| code(libc::BPF_RET | libc::BPF_K, value, 0, 0);
    let allow = give(libc::SECCOMP_RET_ALLOW);
    let trace = give(libc::SECCOMP_RET_TRACE);
    let mut filter = vec![load(offset_of!(libc::seccomp_data, nr))];
    filter.extend([equal(libc::SYS_rt_sigreturn, 0, 1), allow]);
    if !options.full_log {
        for call in UNSEEN {
            // It can make the mapping of a file writable.
            if options.has_disks && call == libc::SYS_mprotect {
                continue;
            }
            filter.extend([equal(call, 0, 1), allow]);
        }
        let argument = |number: usize| load(offset_of!(libc::seccomp_data, args) + number * 8);
        for call in direct::marked_calls() {
            let upper_half = load(offset_of!(libc::seccomp_data, args) + 4);
            let is_marked = equal(1 << (direct::MARK - 32), 0, 1);
            filter.extend([equal(call, 0, 4), upper_half, is_marked, allow, trace]);
        }
        // A mapping without code needs no look, unless it can change a file.
        let has = |flag: i32, yes, no| {
            code(libc::BPF_JMP | libc::BPF_JSET | libc::BPF_K, flag as u32, yes, no)
        };
        let call = if options.has_disks { 5 } else { 3 };
        let code = if options.has_disks { 3 } else { 1 };
        filter.extend([equal(libc::SYS_mmap, 0, call), argument(2), has(libc::PROT_EXEC, code, 0)]);
        if options.has_disks {
            filter.extend([argument(3), has(libc::MAP_SHARED, 1, 0)]);
        }
        filter.push(allow);
    }
    filter.push(trace);
    filter
}
