//! `--shard I/N` of `suite` and `hunt`, and `harness merge`: one night on many machines.
//!
//! ```text
//! suite --shard 1/2 ──> OUT/shards/NAME-1-of-2/DATE ─┐
//! suite --shard 2/2 ──> OUT/shards/NAME-2-of-2/DATE ─┴─ merge ──> OUT/NAME/DATE, a night like any other
//! ```
//!
//! The harness schedules nothing. A shard depends only on its options and on merged nights, and one
//! that was stopped continues when its command is run again.

mod merged;
mod record;
pub(crate) mod round;

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use clap::Args;
use serde::{Deserialize, Serialize};

pub(crate) use self::merged::{MERGED, Merged, MergedNight, Part};
pub(crate) use self::record::{SHARD, ShardRecord, ShardRun};

/// Most shards of one night.
const COUNT_MAX: u16 = 10_000;

// No doc comment, which clap would take as the help of the whole command.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ShardArgs {
    /// Make only part I of N, counted from 1, on one of N machines; `merge` joins the parts
    #[arg(long, value_name = "I/N")]
    pub(crate) shard: Option<Shard>,
    /// Folder with the merged results of earlier nights [default: --out]
    #[arg(long, value_name = "FOLDER", requires = "shard")]
    earlier: Option<PathBuf>,
}

impl ShardArgs {
    /// The folder with the results on which this command builds.
    pub(crate) fn earlier<'a>(&'a self, out: &'a Path) -> &'a Path {
        self.earlier.as_deref().unwrap_or(out)
    }
}

/// One of the parts of a night.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Shard {
    /// From 1.
    index: u16,
    count: u16,
}

impl Shard {
    /// Its place among all, from 0.
    pub(crate) fn position(self) -> usize {
        usize::from(self.index) - 1
    }

    pub(crate) fn count(self) -> usize {
        self.count.into()
    }

    /// Whether it gets the item with this number, if items are dealt in turn.
    pub(crate) fn has(self, item: usize) -> bool {
        item % self.count() == self.position()
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let parts = text.split_once('/');
        let shard = parts.and_then(|(index, count)| {
            Some(Shard { index: index.parse().ok()?, count: count.parse().ok()? })
        });
        let shard = shard
            .filter(|shard| (1..=shard.count).contains(&shard.index) && shard.count <= COUNT_MAX);
        shard.ok_or_else(|| {
            format!("expected I/N such as 1/4, with I from 1 to N, and N up to {COUNT_MAX}")
        })
    }
}

impl TryFrom<String> for Shard {
    type Error = String;

    fn try_from(text: String) -> Result<Shard, String> {
        text.parse()
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> String {
        shard.to_string()
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.index, self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_are_counted_from_one() {
        assert_eq!("4/4".parse::<Shard>().unwrap().position(), 3);
        for text in ["0/4", "5/4", "1/0", "1", "a/b", "1/2/3", "1/20000"] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
    }
}
