//! A crash is a failure also where the end of a node is expected.

use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::exit_codes::{expect, folder_with};

const RUN: &str = "--adapter=mine.toml --world=sealed --nodes=1 --keys=1 --rate=30 --seed=1 \
                   --time-limit=7s --interval=2s";

pub(crate) fn tests() -> Vec<Test> {
    let simulated =
        |name: &str, test: fn()| Test::ci(&format!("crashes::{name}"), &[Python, Simulation], test);
    vec![
        simulated("a_crash_at_sigterm_is_a_failure", at_sigterm),
        simulated("a_full_disk_excuses_only_an_abort_that_quotes_its_error", on_a_full_disk),
    ]
}

fn at_sigterm() {
    for faults in ["none", "restart"] {
        let run = format!("{RUN} --faults={faults}");
        expect(&folder_with("segfaults-at-sigterm"), 1, &run, "n1 ended by itself with status 139");
    }
    let run = format!("{RUN} --faults=none");
    expect(&folder_with("buffers-a-fatal-line"), 1, &run, "the log went backwards");
}

fn on_a_full_disk() {
    let run = format!("{RUN} --faults=disk-full --recovery-limit=3s");
    expect(&folder_with("disk-signal-quotes-SIGABRT"), 0, &run, "crash: no node");
    expect(&folder_with("disk-signal-SIGABRT"), 1, &run, "status 134");
    expect(&folder_with("disk-signal-quotes-SIGSEGV"), 1, &run, "status 139");
}
