//! The kinds of fault, one file each, and the mechanisms that several of them share.
//!
//! ```text
//! partition, flapping ── grudge            who must not hear whom ──┐
//! partial, swizzle ─────────────────────────────────────────────────┴─ cut, moving_cut
//! delay, loss, reset, ... ── on_links     conditions on some links ── link_selector   which links
//! kill, pause, pause_kill ── on_nodes     one thing done to some nodes ── selector   which nodes
//! crash_loop, restart ── cycles           nodes that end and start again ── selector, background
//! slow ── selector, background            what is done over and over until the fault is healed
//! wipe, membership ── roster              who belongs to the cluster ── selector
//! membership ── newcomer                  a voter misses the addition of its next leader
//! corrupt_file ── lost_copy               damage while the other good copies are away
//! corrupt_file ── running_damage          bits flip while the node runs
//! corrupt_file ── spread_damage, last_copy ── state_files   damage to states, whose logs must stay
//! transfer, snapshot ── admin_loop        commands of operators ── background
//! power_loss, disk_full, ... ── on_disks  disks of some nodes ── selector
//! clock_jump, clock_drift, clock_strobe ── on_clocks   clocks of some nodes ── selector
//! hold ── background                      late messages on one link
//! storm                                   many short holds or crashes, which the tracer chooses
//! exact                                   nodes and amounts that a step names
//! client_pause                            clients, not nodes
//! command                                 whatever the adapter's file says
//! ```

mod admin_loop;
mod administrative;
mod at_moment;
mod background;
mod bandwidth;
mod client_pause;
mod clock_drift;
mod clock_jump;
mod clock_strobe;
mod command;
mod corrupt;
mod corrupt_file;
mod crash_loop;
mod cut;
mod cycles;
mod delay;
mod disk_error;
mod disk_full;
mod duplicate;
pub(crate) mod exact;
mod flapping;
mod grudge;
mod half_open;
pub(crate) mod hold;
mod kill;
mod last_copy;
mod link_selector;
mod loss;
mod lost_copy;
mod membership;
mod moving_cut;
mod newcomer;
mod on_clocks;
mod on_disks;
mod on_links;
mod on_nodes;
mod partial;
mod partition;
mod pause;
mod pause_kill;
mod power_loss;
mod reorder;
mod reset;
mod restart;
mod roster;
mod running_damage;
mod same_node;
mod selector;
mod slow;
mod slow_disk;
mod snapshot;
mod spread_damage;
mod state_files;
pub(crate) mod storm;
mod stuck_disk;
mod swizzle;
#[cfg(test)]
mod tests;
mod transfer;
mod wipe;

pub(crate) use at_moment::at_moment;
pub use at_moment::{event_triggered_fault, kind_of};
pub use bandwidth::BANDWIDTH;
pub(crate) use client_pause::CLIENT_PAUSE;
pub(crate) use clock_drift::CLOCK_DRIFT;
pub(crate) use clock_jump::CLOCK_JUMP;
pub(crate) use clock_strobe::CLOCK_STROBE;
pub use command::{COMMAND, WITHOUT_PROBE, check_command, named_command};
pub use corrupt::CORRUPT;
pub(crate) use corrupt_file::CORRUPT_FILE;
pub(crate) use crash_loop::CRASH_LOOP;
pub use cycles::END_PATIENCE;
pub use delay::DELAY;
pub(crate) use disk_error::DISK_ERROR;
pub(crate) use disk_full::DISK_FULL;
pub use duplicate::DUPLICATE;
pub(crate) use flapping::FLAPPING;
pub use half_open::HALF_OPEN;
pub use hold::HOLD;
pub use kill::KILL;
pub use loss::LOSS;
pub use membership::MEMBERSHIP;
pub(crate) use partial::PARTIAL;
pub use partition::PARTITION;
pub(crate) use partition::with_leader_in_minority;
pub use pause::PAUSE;
pub(crate) use pause_kill::PAUSE_KILL;
pub use power_loss::POWER_LOSS;
pub(crate) use power_loss::describe_losses;
pub use reorder::REORDER;
pub use reset::RESET;
pub use restart::RESTART;
pub(crate) use restart::ROLLING_RESTART;
pub use running_damage::step_variants;
pub use same_node::names_same;
pub(crate) use same_node::on_same_node;
pub(crate) use slow::SLOW;
pub(crate) use slow_disk::SLOW_DISK;
pub use snapshot::SNAPSHOT;
pub use storm::STORM_STEPS;
pub(crate) use stuck_disk::STUCK_DISK;
pub(crate) use swizzle::SWIZZLE;
pub use transfer::TRANSFER;
pub use wipe::WIPE;
