//! The variant `storm` of `hold`, `kill` and `power-loss`: the tracer of a simulation chooses many short faults of
//! that kind from the traffic of the nodes.
//!
//! The record of `hold storm` lists its holds as steps. Each crash has a record of its own, as a fault at an event.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::json;
use tracer::requests::{self, Request, RequestError};
use tracer::storms::{Stall, Storm};
use tracer::triggers::Effect;
use workloads::plural::format_count;

use super::{HOLD, KILL, POWER_LOSS};
use crate::context::{FaultContext, Installed, Observation, Skipped};
use crate::fault::{ActiveFault, ClusterShape, Fault};
use crate::record::FaultRecord;
use crate::spec::FaultSpec;

/// The parameter of a record with the holds of a storm, in the syntax of `--step`.
pub const STORM_STEPS: &str = "steps";

/// The storm of a step. The error describes what is wrong with the step.
pub(crate) fn storm(
    spec: &FaultSpec,
    failover: Duration,
    cluster: ClusterShape,
) -> Result<Arc<dyn Fault>, String> {
    let crash = match spec.kind {
        kind if *kind == HOLD => None,
        kind if *kind == KILL => Some(Effect::Kill),
        kind if *kind == POWER_LOSS => Some(Effect::PowerLoss),
        _ => return Err("only hold, kill and power-loss have storms".to_owned()),
    };
    if cluster.nodes < 2 {
        return Err("a storm needs at least 2 nodes".to_owned());
    }
    if cluster.keep_quorum {
        return Err("a storm may leave no majority, which --keep-quorum forbids".to_owned());
    }
    Ok(Arc::new(StormFault { variant: spec.variant().unwrap_or_default(), failover, crash }))
}

#[derive(Debug, Clone)]
struct StormFault {
    variant: String,
    failover: Duration,
    /// The way in which nodes crash; none if the storm holds links.
    crash: Option<Effect>,
}

impl Fault for StormFault {
    fn variant(&self) -> String {
        self.variant.clone()
    }

    fn install(
        &self,
        context: &FaultContext<'_>,
        rng: &mut ChaCha8Rng,
        record: &mut FaultRecord,
    ) -> Result<Installed, Skipped> {
        let nodes = context.nodes.iter().map(|node| node.0).collect();
        let storm = Storm { failover: self.failover, nodes, seed: rng.random() };
        requests::send::<()>(&Request::BeginStorm(storm, self.crash))
            .map_err(|error| Skipped::new(error.to_string()))?;
        record.installed_time = Some(context.now());
        record.description = match self.crash {
            Some(_) => format!("{}: a storm of crashes, each right after a promise", record.kind),
            None => "hold: a storm of holds on all links".to_owned(),
        };
        let summary = "the simulator has begun the storm".to_owned();
        Ok(Installed::new(
            self.clone(),
            Observation::Confirmed { evidence: json!({}), summary },
            false,
        ))
    }
}

impl ActiveFault for StormFault {
    fn heal(self: Box<Self>, context: &FaultContext<'_>, record: &mut FaultRecord) -> Observation {
        let count = match self.crash {
            Some(_) => requests::send(&Request::EndCrashes),
            None => end_holds().map(|steps| {
                record.parameters[STORM_STEPS] = json!(steps);
                steps.len() as u64
            }),
        };
        record.healed_time = Some(context.now());
        let reason = match count {
            Ok(0) if self.crash.is_some() => "the storm crashed no node".to_owned(),
            Ok(0) => "the storm kept no message back".to_owned(),
            Ok(count) => {
                let summary = format!("it injected {}", format_count(count, "fault"));
                return Observation::Confirmed { evidence: json!({ "faults": count }), summary };
            }
            Err(error) => format!("cannot end the storm: {error}"),
        };
        Observation::Unconfirmed { reason, evidence: json!({}) }
    }
}

/// Ends a storm of holds, and returns them as steps.
fn end_holds() -> Result<Vec<String>, RequestError> {
    let mut steps = Vec::new();
    while let stalls @ [_, ..] = &requests::send::<Vec<Stall>>(&Request::EndStalls)?[..] {
        steps.extend(stalls.iter().map(|&Stall { link: (sender, receiver), from, until }| {
            let [from, until] = [from, until].map(|nanoseconds| nanoseconds / 1_000_000);
            format!("{from}ms for {}ms: hold n{sender} to n{receiver}", until - from)
        }));
    }
    Ok(steps)
}
