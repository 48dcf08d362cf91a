//! The results of a bench: the measurements of all rounds, their medians, and the ratios.

use std::collections::BTreeMap;

use platform::NodeId;
use platform::cpu::ProcessUsage;
use report::exit_code::{Exit, Tally};
use report::latency::LatencyPercentiles;
use serde::Serialize;
use serde_json::{Map, Value};

use super::disk::FileSystem;
use super::options::{BenchArgs, Operation};

/// Version of `bench.json`.
pub(super) const FORMAT: u32 = 1;

/// `bench.json`; see `docs/reference/results.md`.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    pub(super) format: u32,
    pub(super) bench: String,
    pub(super) started: String,
    pub(super) version: String,
    /// Whether this program, which has the clients and the store, was built for speed.
    pub(super) optimised: bool,
    pub(super) command: String,
    pub(super) options: BenchArgs,
    pub(super) host: Value,
    pub(super) file_system: Option<FileSystem>,
    pub(super) systems: Vec<SystemInfo>,
    pub(super) ratio: Ratios,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) unary_ratio: Option<Ratios>,
    pub(super) medians: Vec<Medians>,
    pub(super) rounds: Vec<Measurement>,
    pub(super) interrupted: bool,
    pub(super) findings: Vec<String>,
    pub(super) failures: Vec<String>,
    pub(super) exit_code: i32,
}

/// A measured system.
#[derive(Debug, Serialize)]
pub(super) struct SystemInfo {
    pub(super) name: &'static str,
    pub(super) version: String,
}

/// One system under one load in one round.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Measurement {
    pub(super) round: u32,
    pub(super) operation: Operation,
    pub(super) clients: usize,
    pub(super) system: &'static str,
    /// Number of operations that succeeded within the window.
    pub(super) completed: u64,
    /// Operations per second.
    pub(super) throughput: f64,
    /// Latency in nanoseconds.
    pub(super) latency: LatencyPercentiles,
    pub(super) errors: u64,
    pub(super) unfinished: u64,
    pub(super) first_error: Option<String>,
    /// CPU seconds of all servers for 1,000 operations. None without operations.
    pub(super) server_cpu_per_1000: Option<f64>,
    /// CPU seconds of this process for 1,000 operations.
    pub(super) client_cpu_per_1000: Option<f64>,
    /// Cores that this process kept busy.
    pub(super) client_cores: f64,
    /// Cores that the idle systems kept busy during the measurement.
    pub(super) idle_cores: f64,
    pub(super) leader: NodeId,
    pub(super) servers: Vec<ServerUsage>,
    /// Duration of a write and sync of 4 KiB just before this pair, in nanoseconds.
    pub(super) disk: LatencyPercentiles,
}

/// Resources that one node used during a measurement.
#[derive(Debug, Clone, Serialize)]
pub(super) struct ServerUsage {
    pub(super) node: NodeId,
    pub(super) cpu_per_1000: f64,
    pub(super) switches_per_operation: f64,
    /// For each thread name the CPU seconds for 1,000 operations, and context switches per
    /// operation.
    pub(super) threads: BTreeMap<String, [f64; 2]>,
}

/// Medians of all rounds, for one system under one load.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Medians {
    pub(super) operation: Operation,
    pub(super) clients: usize,
    pub(super) system: &'static str,
    pub(super) throughput: Option<f64>,
    /// In nanoseconds.
    pub(super) p50: Option<f64>,
    pub(super) p99: Option<f64>,
    pub(super) p99_9: Option<f64>,
    pub(super) server_cpu_per_1000: Option<f64>,
    pub(super) client_cpu_per_1000: Option<f64>,
    pub(super) idle_cores: Option<f64>,
    /// Number of errors in all rounds.
    pub(super) errors: u64,
}

/// The ratio of the store to the other system, by operation and number of clients. Each is the median over the pairs.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(super) struct Ratios {
    pub(super) throughput: Map<String, Value>,
    pub(super) p50: Map<String, Value>,
    pub(super) p99: Map<String, Value>,
    pub(super) server_cpu_per_1000: Map<String, Value>,
}

impl ServerUsage {
    /// The usage of a node during `completed` successful operations.
    pub(super) fn new(node: NodeId, used: &ProcessUsage, completed: u64) -> ServerUsage {
        // At least one operation, to avoid a division by zero.
        let operations = completed.max(1) as f64;
        let threads = used.threads.iter().filter(|(_, thread)| !thread.cpu.is_zero());
        let threads = threads.map(|(name, thread)| {
            let cpu = thread.cpu.as_secs_f64() * 1_000.0 / operations;
            (name.clone(), [rounded(cpu), rounded(thread.switches as f64 / operations)])
        });
        let switches: u64 = used.threads.values().map(|thread| thread.switches).sum();
        ServerUsage {
            node,
            cpu_per_1000: rounded(used.cpu.as_secs_f64() * 1_000.0 / operations),
            switches_per_operation: rounded(switches as f64 / operations),
            threads: threads.collect(),
        }
    }
}

impl Measurement {
    /// Whether the measurement belongs to this load.
    fn is_of(&self, operation: Operation, clients: usize) -> bool {
        self.operation == operation && self.clients == clients
    }

    /// A latency of this measurement; none if no operation succeeded.
    fn if_served(&self, latency: u64) -> Option<f64> {
        (self.completed > 0).then_some(latency as f64)
    }
}

/// The medians of all systems under all loads.
pub(super) fn medians(
    rounds: &[Measurement],
    loads: &[(Operation, usize)],
    systems: &[&'static str],
) -> Vec<Medians> {
    let mut all = Vec::new();
    for &(operation, clients) in loads {
        for &system in systems {
            let of_load: Vec<&Measurement> = rounds
                .iter()
                .filter(|round| round.is_of(operation, clients) && round.system == system)
                .collect();
            let median_of = |value: fn(&Measurement) -> Option<f64>| {
                median(of_load.iter().filter_map(|round| value(round)).collect())
            };
            all.push(Medians {
                operation,
                clients,
                system,
                throughput: median_of(|round| Some(round.throughput)),
                p50: median_of(|round| round.if_served(round.latency.p50)),
                p99: median_of(|round| round.if_served(round.latency.p99)),
                p99_9: median_of(|round| round.if_served(round.latency.p99_9)),
                server_cpu_per_1000: median_of(|round| round.server_cpu_per_1000),
                client_cpu_per_1000: median_of(|round| round.client_cpu_per_1000),
                idle_cores: median_of(|round| Some(round.idle_cores)),
                errors: of_load.iter().map(|round| round.errors).sum(),
            });
        }
    }
    all
}

/// The ratios of the first system to the second.
pub(super) fn ratios(
    rounds: &[Measurement],
    loads: &[(Operation, usize)],
    [ours, other]: [&str; 2],
) -> Ratios {
    let by_load = |value: fn(&Measurement) -> Option<f64>| {
        let mut by_operation = Map::new();
        for &(operation, clients) in loads {
            let of_load = || rounds.iter().filter(|round| round.is_of(operation, clients));
            let pairs = of_load().filter(|round| round.system == ours).filter_map(|mine| {
                let theirs =
                    of_load().find(|round| round.system == other && round.round == mine.round)?;
                let mine = value(mine)?;
                let theirs = value(theirs)?;
                (theirs > 0.0).then(|| mine / theirs)
            });
            if let Some(ratio) = median(pairs.collect()) {
                let by_clients = by_operation
                    .entry(operation.name())
                    .or_insert_with(|| Value::Object(Map::new()));
                if let Value::Object(by_clients) = by_clients {
                    by_clients.insert(clients.to_string(), rounded(ratio).into());
                }
            }
        }
        by_operation
    };
    Ratios {
        throughput: by_load(|round| Some(round.throughput)),
        p50: by_load(|round| round.if_served(round.latency.p50)),
        p99: by_load(|round| round.if_served(round.latency.p99)),
        server_cpu_per_1000: by_load(|round| round.server_cpu_per_1000),
    }
}

impl Report {
    /// Number of measurements that the options ask for.
    pub(super) fn expected_measurement_count(&self) -> usize {
        let loads = self.options.operations.len() * self.options.clients.len();
        loads * self.systems.len() * self.options.rounds as usize
    }

    /// Number of measurements in which an operation succeeded.
    pub(super) fn successful_measurement_count(&self) -> usize {
        self.rounds.iter().filter(|round| round.completed > 0).count()
    }
}

impl Report {
    /// Counts its measurements, the nodes that ended by themselves, and the failures of the bench.
    pub(super) fn tally(&self) -> Tally {
        let mut tally = Tally::planned(self.expected_measurement_count() as u64);
        tally.add_many(Exit::Valid, self.successful_measurement_count() as u64);
        tally.add_many(Exit::Invalid, self.findings.len() as u64);
        tally.add_many(Exit::HarnessFailure, self.failures.len() as u64);
        tally
    }
}

/// Rounds to six significant digits, which exceeds the precision of any measurement.
pub(super) fn rounded(number: f64) -> f64 {
    if number == 0.0 || !number.is_finite() {
        return number;
    }
    let digits = 5 - number.abs().log10().floor() as i32;
    if digits >= 0 {
        let scale = 10_f64.powi(digits);
        (number * scale).round() / scale
    } else {
        number.round()
    }
}

/// The median; the mean of the two middle numbers if their count is even, none without numbers.
fn median(mut numbers: Vec<f64>) -> Option<f64> {
    numbers.sort_unstable_by(f64::total_cmp);
    let middle = numbers.len() / 2;
    match numbers.len() {
        0 => None,
        length if length % 2 == 1 => Some(numbers[middle]),
        _ => Some((numbers[middle - 1] + numbers[middle]) / 2.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measurement(round: u32, system: &'static str, throughput: f64, cpu: f64) -> Measurement {
        Measurement {
            round,
            operation: Operation::Put,
            clients: 64,
            system,
            completed: 1,
            throughput,
            latency: LatencyPercentiles { p99: throughput as u64, ..Default::default() },
            errors: 1,
            unfinished: 0,
            first_error: None,
            server_cpu_per_1000: Some(cpu),
            client_cpu_per_1000: None,
            client_cores: 0.0,
            idle_cores: 0.0,
            leader: NodeId(1),
            servers: Vec::new(),
            disk: LatencyPercentiles::default(),
        }
    }

    const LOADS: &[(Operation, usize)] = &[(Operation::Put, 64), (Operation::Get, 64)];

    #[test]
    fn ratios_are_those_of_the_pairs_and_not_of_the_medians() {
        let rounds = [
            measurement(1, "store", 100.0, 1.0),
            measurement(1, "etcd", 50.0, 2.0),
            measurement(2, "etcd", 10.0, 2.0),
            measurement(2, "store", 40.0, 1.0),
            measurement(3, "store", 90.0, 1.0),
            measurement(3, "etcd", 30.0, 4.0),
            // The other half of this pair is missing.
            measurement(4, "store", 1e6, 1.0),
        ];
        let ratios = ratios(&rounds, LOADS, ["store", "etcd"]);
        let json = serde_json::to_value(&ratios).unwrap();
        assert_eq!(json["throughput"], serde_json::json!({"put": {"64": 3.0}}));
        assert_eq!(json["p99"]["put"]["64"], 3.0);
        assert_eq!(json["server_cpu_per_1000"]["put"]["64"], 0.5);
        // A latency of 0 means that there were no operations.
        assert_eq!(json["p50"], serde_json::json!({}));
    }

    #[test]
    fn medians_are_of_one_load_and_one_system() {
        let mut rounds = vec![
            measurement(1, "store", 3.0, 1.0),
            measurement(2, "store", 1.0, 4.0),
            measurement(1, "etcd", 70.0, 1.0),
        ];
        rounds.push(Measurement { clients: 1, ..measurement(1, "store", 900.0, 1.0) });
        let all = medians(&rounds, LOADS, &["store", "etcd"]);
        assert_eq!(all.len(), 4);
        assert_eq!((all[0].system, all[0].throughput, all[0].errors), ("store", Some(2.0), 2));
        assert_eq!(all[0].server_cpu_per_1000, Some(2.5));
        assert_eq!((all[1].system, all[1].throughput), ("etcd", Some(70.0)));
        assert_eq!((all[2].operation, all[2].throughput), (Operation::Get, None));
    }

    #[test]
    fn a_round_without_a_success_has_no_latency() {
        let idle = Measurement { completed: 0, ..measurement(1, "store", 0.0, 1.0) };
        let rounds = [idle, measurement(1, "etcd", 50.0, 1.0), measurement(2, "store", 8.0, 1.0)];
        assert_eq!(medians(&rounds, LOADS, &["store"])[0].p99, Some(8.0));
        assert!(ratios(&rounds, LOADS, ["store", "etcd"]).p99.is_empty());
    }

    #[test]
    fn numbers_keep_six_digits() {
        assert_eq!(rounded(0.123_456_789), 0.123_457);
        assert_eq!(rounded(1_234_567.8), 1_234_568.0);
        assert_eq!(rounded(0.0), 0.0);
    }
}
