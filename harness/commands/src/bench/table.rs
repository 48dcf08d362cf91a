//! The results as a table for the terminal.

use std::fmt::Write;
use std::time::Duration;

use report::latency::LatencyPercentiles;
use workloads::plural::{count, format_count};

use super::report::{Measurement, Medians, Ratios, Report};

/// Load of a client thread above which the clients measure themselves instead of the system.
const BUSY_THREAD: f64 = 0.85;
/// Cores of the idle systems above which they disturb the measurement.
const IDLE_CORES_MAX: f64 = 0.1;

/// One line for each measurement, printed while the bench runs.
pub(super) fn line(measured: &Measurement) -> String {
    format!(
        "round {}  {} x {:<3}  {:12}  {:>7}/s  p99 {:>8}  {} CPU s/1,000  disk {}",
        measured.round,
        measured.operation.name(),
        measured.clients,
        measured.system,
        count(measured.throughput.round() as u64),
        millis(measured.latency.p99 as f64),
        measured.server_cpu_per_1000.map_or("-".to_owned(), |cpu| format!("{cpu:.3}")),
        disk(&measured.disk),
    )
}

/// The whole table.
pub(super) fn table(report: &Report, path: &str) -> String {
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = write_table(&mut text, report, path);
    text
}

fn write_table(text: &mut String, report: &Report, path: &str) -> std::fmt::Result {
    let options = &report.options;
    let systems: Vec<String> = report
        .systems
        .iter()
        .take(2)
        .map(|system| format!("{} {}", system.name, system.version))
        .collect();
    writeln!(
        text,
        "{}; {} each, values of {} bytes, {}, medians of {}",
        systems.join(" and "),
        format_count(u64::from(options.nodes), "node"),
        count(options.value_bytes as u64),
        format_count(options.keys as u64, "key"),
        format_count(u64::from(options.rounds), "round"),
    )?;
    if let Some(file_system) = &report.file_system {
        writeln!(
            text,
            "data on {} ({}); a write and sync of 4 KiB took {}",
            file_system.kind,
            file_system.device,
            disk_of_all(&report.rounds)
        )?;
    }
    if let [pipelined, other, unary] = &report.systems[..] {
        writeln!(
            text,
            "{}: batches of requests on a stream; {} and {}: one gRPC call for each request",
            pipelined.name, unary.name, other.name
        )?;
    }
    writeln!(
        text,
        "\n{:<4} {:>7}  {:12} {:>9} {:>9} {:>9} {:>9} {:>12} {:>12} {:>7}",
        "", "clients", "", "per s", "p50 ms", "p99 ms", "p99.9 ms", "servers", "client", "errors"
    )?;
    writeln!(text, "{:>66} {:>12} {:>12}", "", "CPU s/1,000", "CPU s/1,000")?;
    for of_load in report.medians.chunks(report.systems.len().max(1)) {
        for medians in of_load {
            write_row(text, medians)?;
        }
        if of_load.len() >= 2 {
            write_ratio(text, "ratio", &report.ratio, &of_load[0])?;
        }
        if let Some(ratios) = &report.unary_ratio {
            write_ratio(text, "unary ratio", ratios, &of_load[0])?;
        }
    }
    for note in notes(report) {
        writeln!(text, "note: {note}")?;
    }
    for finding in &report.findings {
        writeln!(text, "finding: {finding}")?;
    }
    for failure in &report.failures {
        writeln!(text, "failure: {failure}")?;
    }
    writeln!(text, "\nall numbers: {path}\nrepeat: {}", report.command)
}

fn write_row(text: &mut String, medians: &Medians) -> std::fmt::Result {
    let number = |value: Option<f64>, show: fn(f64) -> String| value.map_or("-".into(), show);
    let cpu = |value: f64| format!("{value:.4}");
    writeln!(
        text,
        "{:<4} {:>7}  {:12} {:>9} {:>9} {:>9} {:>9} {:>12} {:>12} {:>7}",
        medians.operation.name(),
        medians.clients,
        medians.system,
        number(medians.throughput, |value| count(value.round() as u64)),
        number(medians.p50, bare_millis),
        number(medians.p99, bare_millis),
        number(medians.p99_9, bare_millis),
        number(medians.server_cpu_per_1000, cpu),
        number(medians.client_cpu_per_1000, cpu),
        count(medians.errors),
    )
}

fn write_ratio(text: &mut String, label: &str, ratios: &Ratios, of: &Medians) -> std::fmt::Result {
    let ratio = |map: &serde_json::Map<String, serde_json::Value>| {
        let value = map
            .get(of.operation.name())
            .and_then(|by_clients| by_clients.get(of.clients.to_string()));
        value
            .and_then(serde_json::Value::as_f64)
            .map_or("-".to_owned(), |ratio| format!("{ratio:.2}x"))
    };
    writeln!(
        text,
        "{:<4} {:>7}  {:12} {:>9} {:>9} {:>9} {:>9} {:>12}",
        "",
        "",
        label,
        ratio(&ratios.throughput),
        ratio(&ratios.p50),
        ratio(&ratios.p99),
        "",
        ratio(&ratios.server_cpu_per_1000),
    )
}

/// Warnings about the quality of the measurements.
fn notes(report: &Report) -> Vec<String> {
    let mut notes = Vec::new();
    if report.file_system.as_ref().is_some_and(super::disk::FileSystem::is_memory) {
        notes.push(
            "the data is in memory, so that syncs cost nothing; --data sets the folder".to_owned(),
        );
    }
    let threads = f64::from(report.options.client_threads);
    let busy = report.rounds.iter().filter(|round| round.client_cores > threads * BUSY_THREAD);
    let busy = busy.count() as u64;
    if busy > 0 {
        notes.push(format!(
            "in {} the clients nearly saturated their threads; raise --client-threads",
            format_count(busy, "measurement")
        ));
    }
    let disturbed =
        report.rounds.iter().filter(|round| round.idle_cores > IDLE_CORES_MAX).count() as u64;
    if disturbed > 0 {
        notes.push(format!(
            "in {} the other system, which should have been idle, used more than \
             {IDLE_CORES_MAX} cores",
            format_count(disturbed, "measurement")
        ));
    }
    if let Some(error) = report.rounds.iter().find_map(|round| round.first_error.as_deref()) {
        notes.push(format!("the first error: {error}"));
    }
    let unfinished: u64 = report.rounds.iter().map(|round| round.unfinished).sum();
    if unfinished > 0 {
        notes.push(format!("{} without an answer", format_count(unfinished, "operation")));
    }
    if report.successful_measurement_count() < report.expected_measurement_count() {
        notes.push(format!(
            "only {} of {} planned measurements finished with at least one successful operation",
            report.successful_measurement_count(),
            report.expected_measurement_count()
        ));
    }
    if report.interrupted {
        notes.push("stopped before the end".to_owned());
    }
    notes
}

fn disk_of_all(rounds: &[Measurement]) -> String {
    let mut p50: Vec<u64> = rounds.iter().map(|round| round.disk.p50).collect();
    let mut p99: Vec<u64> = rounds.iter().map(|round| round.disk.p99).collect();
    p50.sort_unstable();
    p99.sort_unstable();
    let range = |of: &[u64]| match (of.first(), of.last()) {
        (Some(&least), Some(&most)) => {
            format!("{} to {} ms", bare_millis(least as f64), bare_millis(most as f64))
        }
        _ => "-".to_owned(),
    };
    format!("p50 {}, p99 {}", range(&p50), range(&p99))
}

fn disk(latency: &LatencyPercentiles) -> String {
    format!("p50 {} p99 {}", millis(latency.p50 as f64), millis(latency.p99 as f64))
}

fn millis(nanos: f64) -> String {
    format!("{} ms", bare_millis(nanos))
}

/// Milliseconds with three digits: `0.104`, `15.2`, `149`.
fn bare_millis(nanos: f64) -> String {
    let millis = Duration::from_nanos(nanos as u64).as_secs_f64() * 1e3;
    if millis < 10.0 {
        format!("{millis:.2}")
    } else if millis < 100.0 {
        format!("{millis:.1}")
    } else {
        format!("{millis:.0}")
    }
}
