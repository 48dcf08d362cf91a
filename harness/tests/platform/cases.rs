//! The test cases, and the checks that are made from outside of a case's process.

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use test_runner::Requirement::{self, Clocks, Fuse, Iptables, Namespaces};

use crate::common::witness::{children, eventually, processes};
use crate::runner::Running;

/// A test.
pub(crate) struct Case {
    /// Name of the case and of its scenario. It starts with the platform under test.
    pub(crate) name: &'static str,
    pub(crate) requirements: &'static [Requirement],
    /// The check that decides the result.
    pub(crate) check: Check,
}

/// The check that decides the result of a case.
pub(crate) enum Check {
    /// The scenario checks itself; its exit code is the result.
    Inside,
    /// This function checks the scenario while it runs.
    Outside(fn(&mut Running)),
}

const fn inside(name: &'static str, requirements: &'static [Requirement]) -> Case {
    Case { name, requirements, check: Check::Inside }
}

const fn outside(
    name: &'static str,
    requirements: &'static [Requirement],
    check: fn(&mut Running),
) -> Case {
    Case { name, requirements, check: Check::Outside(check) }
}

pub(crate) const CASES: &[Case] = &[
    inside("machine_doctor_agrees_with_auto", &[Iptables, Fuse, Clocks]),
    inside("machine_without_privileges_doctor_agrees_with_auto", &[]),
    inside("namespaces_nftables_cut_and_heal", &[Namespaces]),
    inside("namespaces_iptables_cut_and_heal", &[Iptables]),
    inside("namespaces_multicast_is_cut", &[Namespaces]),
    inside("namespaces_iptables_multicast_is_cut", &[Iptables]),
    inside("loopback_cut_and_heal", &[]),
    inside("loopback_bytes_wait_and_arrive_in_order", &[]),
    inside("namespaces_packets_meet_conditions", &[Namespaces]),
    inside("namespaces_connections_meet_conditions", &[Namespaces]),
    inside("namespaces_a_cut_wins_over_a_shape", &[Namespaces]),
    inside("namespaces_cuts_are_seen", &[Namespaces]),
    inside("loopback_cuts_are_seen", &[]),
    inside("namespaces_conditions_are_seen", &[Namespaces]),
    inside("loopback_conditions_are_skipped", &[]),
    inside("namespaces_iptables_shapes_are_refused", &[Iptables]),
    inside("loopback_shapes_are_refused", &[]),
    inside("namespaces_clients_are_never_cut_off", &[Namespaces]),
    inside("namespaces_whole_trees_pause_and_resume", &[Namespaces]),
    inside("loopback_whole_trees_pause_and_resume", &[]),
    inside("namespaces_whole_trees_are_killed", &[Namespaces]),
    inside("loopback_whole_trees_are_killed", &[]),
    inside("namespaces_terminate_is_patient_then_not", &[Namespaces]),
    inside("loopback_terminate_is_patient_then_not", &[]),
    inside("namespaces_a_death_of_its_own_is_noticed", &[Namespaces]),
    inside("loopback_a_death_of_its_own_is_noticed", &[]),
    inside("namespaces_nodes_inherit_nothing", &[Namespaces]),
    inside("loopback_nodes_inherit_nothing", &[]),
    inside("loopback_two_runs_do_not_collide", &[]),
    inside("namespaces_disk_power_is_lost", &[Fuse]),
    inside("namespaces_disk_special_files_come_and_go", &[Fuse]),
    inside("namespaces_disk_conditions_come_and_go", &[Fuse]),
    inside("namespaces_disk_stuck_can_lose_power", &[Fuse]),
    inside("namespaces_disk_ignores_the_sync_of_a_dead_node", &[Fuse]),
    inside("namespaces_disk_nobody_waits_for_ever", &[Fuse]),
    inside("namespaces_clocks_move_alone", &[Namespaces, Clocks]),
    inside("loopback_clocks_move_alone", &[Clocks]),
    outside("namespaces_hold_outer_killed", &[Namespaces], outer_killed),
    outside("namespaces_hold_inner_killed", &[Namespaces], inner_killed),
    outside("namespaces_hold_terminated", &[Namespaces], terminated),
    outside("namespaces_count_interrupts", &[Namespaces], interrupts_are_counted_once),
    outside("loopback_hold_killed", &[], outer_killed),
];

#[track_caller]
fn await_line(running: &Running, line: &str) {
    eventually(line, || running.printed().lines().any(|printed| printed == line));
}

fn pid(running: &Running) -> Pid {
    Pid::from_raw(running.child.id().cast_signed())
}

fn outer_killed(running: &mut Running) {
    await_line(running, "ready");
    assert_eq!(processes(&running.token, "node").len(), 9, "three nodes of three");
    kill(pid(running), Signal::SIGKILL).expect("it runs");
    running.child.wait().expect("it is our child");
    eventually("nothing is left", || processes(&running.token, "").is_empty());
}

fn inner_killed(running: &mut Running) {
    await_line(running, "ready");
    let [inner] = children(pid(running))[..] else { panic!("the outer process has one child") };
    kill(inner, Signal::SIGKILL).expect("it runs");
    assert_eq!(running.wait().code(), Some(137));
    eventually("nothing is left", || processes(&running.token, "").is_empty());
}

fn terminated(running: &mut Running) {
    await_line(running, "ready");
    kill(pid(running), Signal::SIGTERM).expect("it runs");
    assert_eq!(running.wait().code(), Some(143));
}

/// A signal to the whole group, as a terminal sends it, arrives once.
fn interrupts_are_counted_once(running: &mut Running) {
    await_line(running, "ready");
    for expected in ["interrupts: 1", "interrupts: 2"] {
        killpg(pid(running), Signal::SIGINT).expect("it runs");
        await_line(running, expected);
        // Longer than the period in which a repeated signal counts as an echo of the first.
        std::thread::park_timeout(std::time::Duration::from_millis(150));
    }
    kill(pid(running), Signal::SIGTERM).expect("it runs");
    assert_eq!(running.wait().code(), Some(137), "the third one is final");
    assert!(!running.printed().contains("interrupts: 3"), "{}", running.printed());
}
