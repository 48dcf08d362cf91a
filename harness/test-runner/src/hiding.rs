//! Takes from a process, and from all that it starts, the things that its test has not declared.
//!
//! ```text
//! programs            a script of the same name, which fails, comes first on the PATH
//! namespaces, ptrace  a seccomp filter refuses the system call
//! /dev/fuse           is covered by a mount; only root can do that
//! ```

use std::collections::BTreeSet;
use std::env;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl;
use nix::unistd::geteuid;

use crate::program::PROGRAMS;
use crate::requirement::Requirement;

/// Hides the programs and kernel features that the test has not declared. `folder` is the test's temporary folder. Must
/// be called while the process has one thread.
pub(crate) fn hide_all_but(declared: &BTreeSet<Requirement>, folder: &Path) {
    hide_programs(declared, folder);
    let mut refused_calls = Vec::new();
    if !declared.contains(&Requirement::Namespaces) {
        refused_calls.push(libc::SYS_unshare);
    } else if !declared.contains(&Requirement::Fuse) {
        hide_fuse();
    }
    if !declared.contains(&Requirement::Clocks) {
        refused_calls.push(libc::SYS_ptrace);
    }
    if !refused_calls.is_empty() {
        refuse(&refused_calls);
    }
}

fn hide_programs(declared: &BTreeSet<Requirement>, folder: &Path) {
    let readable = || Permissions::from_mode(0o755);
    fs::set_permissions(folder, readable()).expect("the folder is ours");
    let hide = |name: &str, requirement: Requirement| {
        let message = format!("{name} is hidden: the test does not declare {requirement:?}");
        let script = folder.join(name);
        fs::write(&script, format!("#!/bin/sh\necho '{message}' >&2\nexit 127\n"))
            .and_then(|()| fs::set_permissions(&script, readable()))
            .expect("the folder is ours");
    };
    if !declared.contains(&Requirement::Iptables) {
        hide("iptables", Requirement::Iptables);
    }
    let mut folders = vec![folder.to_owned()];
    for program in PROGRAMS {
        if declared.contains(&program.requirement) {
            folders.extend(program.packaged_in().map(PathBuf::from));
        } else {
            hide(program.name, program.requirement);
        }
    }
    folders.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
    let path = env::join_paths(folders).expect("no folder has a colon");
    // SAFETY: no other thread can read the environment.
    unsafe { env::set_var("PATH", path) };
}

fn hide_fuse() {
    const NONE: Option<&str> = None;
    if !geteuid().is_root() || !Path::new("/dev/fuse").exists() {
        return;
    }
    unshare(CloneFlags::CLONE_NEWNS).expect("the test has namespaces");
    // The cover must not reach the machine. Other mounts stay shared, so that tests see their leaks.
    match mount(NONE, "/dev", NONE, MsFlags::MS_SLAVE | MsFlags::MS_REC, NONE) {
        // /dev is a plain folder of the root's file system.
        Err(Errno::EINVAL) => mount(NONE, "/", NONE, MsFlags::MS_SLAVE | MsFlags::MS_REC, NONE),
        other => other,
    }
    .and_then(|()| mount(Some("/dev/null"), "/dev/fuse", NONE, MsFlags::MS_BIND, NONE))
    .expect("root can cover /dev/fuse");
}

/// Lets these system calls fail with EPERM.
fn refuse(calls: &[libc::c_long]) {
    let instruction = |code: u32, operand: u32, skipped_if_false: u8| libc::sock_filter {
        code: code as u16,
        jt: 0,
        jf: skipped_if_false,
        k: operand,
    };
    // The number of the call is the first word of `seccomp_data`.
    let mut filter = vec![instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0)];
    for &call in calls {
        filter.push(instruction(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, call as u32, 1));
        filter.push(instruction(libc::BPF_RET, libc::SECCOMP_RET_ERRNO | libc::EPERM as u32, 0));
    }
    filter.push(instruction(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0));
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    prctl::set_no_new_privs().expect("every process may give up privileges");
    // SAFETY: the kernel copies the program, which lives until the call returns.
    let result =
        unsafe { libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const program) };
    match Errno::result(result) {
        // A kernel without filters hides nothing, which makes no test fail.
        Ok(_) | Err(Errno::EINVAL) => {}
        Err(errno) => panic!("install a seccomp filter: {errno}"),
    }
}
