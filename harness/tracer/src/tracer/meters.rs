//! Samples the nodes' resource usage. No program can observe this, so a run replays although its CPU times differ.

use std::collections::BTreeMap;
use std::path::Path;

use ::record::NodeId;
use resources::{CpuMeter, DataMeter, Io, Sample, Used};

use super::world::World;
use crate::api::places::NODES;

/// The working directory of the tracer is the machine's /proc.
const PROC: &str = ".";

#[derive(Default)]
pub(crate) struct Meters {
    nodes: BTreeMap<u16, Meter>,
    pub(super) samples: Vec<Sample>,
    /// The time of the next sample, from the beginning of the load.
    due: u64,
}

#[derive(Default)]
pub(crate) struct Meter {
    pub(super) cpu: CpuMeter,
    data: DataMeter,
    pub(crate) syncs: u64,
    pub(crate) written: u64,
}

impl Meters {
    pub(crate) fn of(&mut self, node: u16) -> &mut Meter {
        self.nodes.entry(node).or_default()
    }
}

impl World {
    pub(super) fn sample_if_due(&mut self) {
        let Some(began) = self.triggered_faults.began else { return };
        let time = self.clock.now - began;
        if time >= self.meters.due {
            let nodes = Vec::from_iter(self.nodes.keys().copied().filter(|node| *node > 0));
            let nodes = nodes.into_iter().map(|node| (NodeId(node), self.used_by(node))).collect();
            self.meters.samples.push(Sample { time, nodes });
            self.meters.due = resources::next_sample(time);
        }
    }

    /// Reads a node's CPU time. Must also be called before the node's processes exit.
    pub(crate) fn read_cpu_time(&mut self, node: u16) -> u64 {
        let pids = self.pids(node);
        self.meters.of(node).cpu.update(Path::new(PROC), &pids)
    }

    fn used_by(&mut self, node: u16) -> Used {
        let cpu = self.read_cpu_time(node);
        let held = resources::held_by(Path::new(PROC), &self.pids(node));
        let disk = if self.disks.get(node).is_ok() { "disk/" } else { "" };
        let meter = self.meters.of(node);
        let data = meter.data.sample(format!("{NODES}/n{node}/{disk}data").as_ref());
        let sent = self.network.links.sent.get(&node).copied().unwrap_or_default();
        Used {
            cpu,
            data,
            io: Some(Io { syncs: meter.syncs, written: meter.written, ..sent }),

            // The tracer sees every exit.
            may_lack_children: false,
            ..held
        }
    }

    /// The node's process ids, oldest first.
    fn pids(&self, node: u16) -> Vec<i32> {
        self.processes.values().filter(|it| it.node == node).map(|it| it.outside).collect()
    }
}
