//! Servers on small disks. A disk is a tmpfs in a mount namespace of its node, and ends with it.

#![expect(clippy::unwrap_used, reason = "a test that meets the unexpected should stop there")]

mod disk_full;
#[path = "../integration/eventually.rs"]
mod eventually;
#[path = "../integration/filling.rs"]
mod filling;
#[path = "../integration/founding.rs"]
mod founding;
#[path = "../integration/loopback.rs"]
#[expect(dead_code, reason = "the integration tests use the rest")]
mod loopback;
mod reserve;
#[path = "../integration/timeouts.rs"]
#[expect(dead_code, reason = "the integration tests use the rest")]
mod timeouts;

use std::process::Command;

use test_runner::Requirement::Namespaces;
use test_runner::Test;

fn main() {
    let test = |name, body: fn()| Test::quick(name, &[Namespaces], body);
    let tests = vec![
        test(
            "a_full_disk_ends_the_node_and_space_brings_it_back",
            disk_full::a_full_disk_ends_the_node_and_space_brings_it_back,
        ),
        test(
            "followers_with_nearly_full_disks_stop_writes_survive_a_restart_and_free_space",
            reserve::followers_with_nearly_full_disks_stop_writes_survive_a_restart_and_free_space,
        ),
        test(
            "an_idle_follower_frees_the_deleted_data_in_its_snapshots",
            reserve::an_idle_follower_frees_the_deleted_data_in_its_snapshots,
        ),
        test(
            "a_disk_that_another_program_fills_stops_writes_and_a_start_on_it_exits_74",
            reserve::a_disk_that_another_program_fills_stops_writes_and_a_start_on_it_exits_74,
        ),
    ];
    test_runner::main(tests, 2)
}

/// Runs a shell script in namespaces of its own, with the rights to mount there.
fn shell_in_namespaces() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--mount", "--pid", "--fork", "--kill-child"]);
    // SAFETY: no arguments, cannot fail.
    if unsafe { libc::geteuid() } != 0 {
        command.args(["--user", "--map-root-user"]);
    }
    command.args(["sh", "-c"]);
    command
}
