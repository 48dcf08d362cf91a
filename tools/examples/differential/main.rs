//! Compares the checkers with simple reference definitions on any number of histories, and prints a
//! table of the comparisons.
//!
//! ```text
//! cargo run -p tools --example differential -- --cases 1000000 --seed 1
//! cargo run -p tools --example differential -- --cases 10000 --only queue
//! ```
//!
//! `--cases` is the number of random histories, distributed evenly over all campaigns. Before them,
//! each campaign takes all histories of a small size, unless `--random-only` is given.
//! TESTING.md explains the table. The exit code is 1 if any verdict was wrong.

#![expect(clippy::print_stdout, reason = "this is a command-line tool")]

use std::error::Error;
use std::process::ExitCode;
use std::time::Instant;

use differential::{Campaign, Tally, campaigns};

mod reference;
// This file is a link to the register of the checkers' own tests.
mod stateright_register;

const USAGE: &str = "usage: differential [--cases N] [--seed N] [--only WORD] [--random-only]";

struct Options {
    cases: u64,
    seed: u64,
    only: Option<String>,
    random_only: bool,
}

fn main() -> Result<ExitCode, Box<dyn Error>> {
    let mut options = Options { cases: 100_000, seed: 1, only: None, random_only: false };
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        let mut value = || arguments.next().ok_or(USAGE);
        match argument.as_str() {
            "--cases" => options.cases = value()?.parse()?,
            "--seed" => options.seed = value()?.parse()?,
            "--only" => options.only = Some(value()?),
            "--random-only" => options.random_only = true,
            _ => return Err(USAGE.into()),
        }
    }
    Ok(if run(&options) == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Runs the campaigns. Returns the number of wrong verdicts.
fn run(options: &Options) -> u64 {
    let began = Instant::now();
    let is_wanted = |words: &str| options.only.as_deref().is_none_or(|only| words.contains(only));
    let chosen: Vec<Campaign> = campaigns()
        .into_iter()
        .filter(|it| is_wanted(it.subject()) || is_wanted(it.property()))
        .collect();
    let testers: Vec<(&Campaign, reference::Named)> = reference::TESTERS
        .iter()
        .filter_map(|named| {
            let of = |it: &&Campaign| it.subject() == "register" && it.property() == named.0;
            Some((chosen.iter().find(of)?, *named))
        })
        .collect();
    let rows = chosen.len() + testers.len();
    let share = options.cases.div_ceil(rows.max(1) as u64);
    // The seeds of different runs do not overlap.
    let first = options.seed.wrapping_shl(32);
    let seeds = first..first.saturating_add(share);
    println!("{}\n{}", row(&HEAD.map(str::to_owned)), row(&HEAD.map(|_| "---".to_owned())));
    let mut all = Tally::default();
    for campaign in &chosen {
        let table = Rows { subject: campaign.subject(), property: campaign.property() };
        let against = campaign.reference_name();
        if !options.random_only {
            let began = Instant::now();
            if let Some((tally, size)) = campaign.compare_exhaustively() {
                all.add(table.print(&format!("{against}: all of {size}"), tally, began));
            }
        }
        if share == 0 {
            continue;
        }
        let (mut tally, began) = (Tally::default(), Instant::now());
        for seed in seeds.clone() {
            campaign.compare_random(seed, &mut tally);
        }
        all.add(table.print(&format!("{against}: random"), tally, began));
    }
    for (campaign, (property, holds)) in testers {
        let table = Rows { subject: "register", property };
        if !options.random_only {
            let began = Instant::now();
            if let Some((tally, size)) = reference::compare_small(campaign, property, holds) {
                all.add(table.print(&format!("stateright: all of {size}"), tally, began));
            }
        }
        if share == 0 {
            continue;
        }
        let began = Instant::now();
        let tally = reference::compare(campaign, property, holds, seeds.clone());
        all.add(table.print("stateright: random", tally, began));
    }
    Rows { subject: "all", property: "" }.print("", all.clone(), began);
    all.disagreements
}

const HEAD: [&str; 10] =
    ["subject", "property", "against", "cases", "hold", "open", "proved", "unproved", "wrong", "s"];

/// A row of a Markdown table, with aligned columns.
fn row(cells: &[String; 10]) -> String {
    let [subject, property, against, numbers @ ..] = cells;
    let mut text = format!("| {subject:<22} | {property:<33} | {against:<72} |");
    for number in numbers {
        text += &format!(" {number:>8} |");
    }
    text
}

/// Rows of one campaign.
struct Rows {
    subject: &'static str,
    property: &'static str,
}

impl Rows {
    /// Prints a tally and returns it.
    fn print(&self, against: &str, tally: Tally, began: Instant) -> Tally {
        let numbers = [
            tally.cases,
            tally.holds,
            tally.open,
            tally.confirmed,
            tally.unproved,
            tally.disagreements,
            began.elapsed().as_secs(),
        ];
        let [a, b, c, d, e, f, g] = numbers.map(|it| it.to_string());
        let (subject, property) = (self.subject.to_owned(), self.property.to_owned());
        println!("{}", row(&[subject, property, against.to_owned(), a, b, c, d, e, f, g]));
        for told in &tally.told {
            println!("{told}");
        }
        tally
    }
}
