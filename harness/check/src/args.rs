//! The options of `check`, `convert` and `verify`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use workloads::history::{EventOrder, FORMATS, Format, Keyed, Names, ReadOptions, TruncatedTail};

use crate::usage::{bytes, duration};

/// Options of `check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Histories, folders of runs, or `-` for stdin
    #[arg(required_unless_present = "manifest", value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// The model of the objects; see `list models`. Or a file with a custom model: a program or a jq
    /// filter [default for a run's folder: that of its workload]
    #[arg(long, value_name = "NAME")]
    pub model: Option<String>,
    /// The property to check; see `list properties` [default: the first of the model]
    #[arg(long, value_name = "NAME")]
    pub property: Option<String>,
    /// Initial value of each object: JSON, or `any` [default: that of the model]
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    pub initial: Option<String>,
    /// The sum of all accounts of a bank
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub total: Option<i64>,
    /// Anomaly types to ignore, such as `internal`
    #[arg(long, value_delimiter = ',', value_name = "KIND")]
    pub ignore: Vec<String>,
    /// Report only these anomaly types, such as `G1a,G1b`
    #[arg(long, value_delimiter = ',', value_name = "KIND")]
    pub only: Vec<String>,
    /// How histories are written
    #[command(flatten)]
    pub reading: ReadingArgs,
    /// Time limit for each history, including reading it
    #[arg(long = "budget", default_value = "60s", value_parser = duration, value_name = "TIME")]
    pub time_budget: Duration,
    /// Memory limit of this process
    #[arg(long, default_value = "2GiB", value_parser = bytes, value_name = "SIZE")]
    pub memory_budget: usize,
    /// Number of threads; 0 for one per core
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=1024))]
    pub threads: u16,
    /// Print the check as JSON
    #[arg(long)]
    pub json: bool,
    /// Write the evidence for the verdict to this file, for `verify`
    #[arg(long, value_name = "FILE")]
    pub evidence: Option<PathBuf>,
    /// Write the verdict, explanation and diagram to this file as an HTML page
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Check with two algorithms, and verify the evidence
    #[arg(long)]
    pub doublecheck: bool,
    /// Check all histories listed in a table, and report verdicts that differ from the expected ones
    ///
    /// Columns are separated by tabs, commas or semicolons, and found by their names: file, model,
    /// property, verdict, init.
    #[arg(long, value_name = "FILE", conflicts_with_all = [
        "files", "model", "property", "initial", "total", "ignore", "only", "format", "independent", "order", "field",
        "function", "evidence", "html",
    ])]
    pub manifest: Option<PathBuf>,
}

/// Options of `watch`.
#[derive(Debug, Args)]
pub struct WatchArgs {
    /// A history that is being written, or `-` for stdin
    #[arg(value_name = "FILE", default_value = "-")]
    pub file: PathBuf,
    /// The model of the objects; see `list models`. Or a file with a custom model
    #[arg(long, value_name = "NAME")]
    pub model: String,
    /// The property to check; see `list properties` [default: the first of the model]
    #[arg(long, value_name = "NAME")]
    pub property: Option<String>,
    /// Initial value of each object, as JSON [default: that of the model]
    #[arg(long, value_name = "VALUE", allow_hyphen_values = true)]
    pub initial: Option<String>,
    /// The sum of all accounts of a bank
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    pub total: Option<i64>,
    /// How the history is written
    #[command(flatten)]
    pub reading: ReadingArgs,
    /// Print each violation as a line of JSON
    #[arg(long)]
    pub json: bool,
}

/// How histories are read.
#[derive(Debug, Clone, Args)]
pub struct ReadingArgs {
    /// The format [default: recognised from the beginning of the file]
    #[arg(long, value_parser = format(), value_name = "NAME")]
    pub format: Option<Format>,
    /// Every value is a pair `[key value]`, as in Jepsen's independent workloads
    #[arg(long)]
    pub independent: bool,
    /// The order of the events
    #[arg(long, value_enum, default_value_t = Order::Detect, value_name = "ORDER")]
    pub order: Order,
    /// A field that has another name in the history, such as `process=client`
    #[arg(long, value_parser = renamed, value_name = "NAME=THEIRS")]
    pub field: Vec<(String, String)>,
    /// A function that has another name in the history, such as `add=write-set`
    #[arg(long, value_parser = renamed, value_name = "NAME=THEIRS")]
    pub function: Vec<(String, String)>,
}

/// The order of the events of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Order {
    /// Line order, unless the file is several logs appended to one another.
    Detect,
    /// Line order.
    Lines,
    /// Timestamp order.
    Times,
}

impl From<Order> for EventOrder {
    fn from(order: Order) -> EventOrder {
        match order {
            Order::Detect => EventOrder::Detect,
            Order::Lines => EventOrder::Lines,
            Order::Times => EventOrder::Times,
        }
    }
}

fn renamed(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((usual, theirs)) if !usual.is_empty() && !theirs.is_empty() => {
            Ok((usual.to_owned(), theirs.to_owned()))
        }
        _ => Err("expected NAME=THEIRS, such as process=client".to_owned()),
    }
}

impl ReadingArgs {
    /// The alternative names of fields and functions.
    pub(crate) fn names(&self) -> Names {
        let names = |pairs: &[(String, String)]| {
            pairs.iter().map(|(usual, theirs)| (usual.into(), theirs.into())).collect()
        };
        Names { fields: names(&self.field), functions: names(&self.function) }
    }

    /// The options for the reader.
    pub(crate) fn options(&self, tail: TruncatedTail) -> ReadOptions {
        let keyed = if self.independent { Keyed::Pairs } else { Keyed::ByTag };
        ReadOptions { format: self.format, tail, keyed }
    }
}

fn format() -> impl clap::builder::TypedValueParser<Value = Format> {
    use clap::builder::TypedValueParser;
    // The reader recognises tables and the reports of etcd where it expects JSON.
    let names = FORMATS.iter().map(|(name, ..)| *name).chain(["csv", "etcd"]);
    clap::builder::PossibleValuesParser::new(names).map(|name| {
        let known = FORMATS.iter().find(|(known, ..)| *known == name);
        known.map_or(Format::Jsonl, |(_, format, _)| *format)
    })
}

/// Options of `convert`.
#[derive(Debug, Args)]
pub struct ConvertArgs {
    /// A history, or `-` for stdin
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// The format to write
    #[arg(long, value_enum, default_value_t = Target::Jsonl)]
    pub to: Target,
    /// Output file [default: stdout]
    #[arg(long, short, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// How the history is written
    #[command(flatten)]
    pub reading: ReadingArgs,
}

/// A format that can be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Target {
    /// JSON, one event a line.
    Jsonl,
    /// EDN, for Jepsen's tools.
    Edn,
}

/// Options of `verify`.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// The file written by `check --evidence`
    #[arg(value_name = "EVIDENCE")]
    pub evidence: PathBuf,
    /// The history, a folder of a run, or `-` for stdin
    #[arg(value_name = "HISTORY")]
    pub history: PathBuf,
    /// How the history is written
    #[command(flatten)]
    pub reading: ReadingArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}
