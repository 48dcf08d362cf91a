//! `harness compare A B`: compares performance and availability of two groups of runs.
//!
//! ```text
//! folders ── sample (the data of each block of each run) ── measure ── bootstrap ──> Comparison
//!                                                                                     │
//!                                                                     text, page, JSON <
//! ```
//!
//! Each side is one run or several. Every number has a confidence interval: runs, and in each run
//! the blocks of length [`sample::BLOCK`], are drawn again with replacement many times, and
//! the middle 95 % of the results are the interval. A single run on each side only shows the
//! variation within that run; several runs, made in turn, also show the variation between runs.
//!
//! The intervals decide nothing. A regression follows from the samples in `case_figures`, by `rule` or
//! by `turns`, for nights and for `compare` alike.

mod bootstrap;
pub(crate) mod case_figures;
mod difference;
mod groups;
mod inputs;
mod measure;
pub(crate) mod nights;
pub(crate) mod page;
mod rank_test;
pub(crate) mod rule;
mod sample;
pub(crate) mod series;
pub(crate) mod text;
pub(crate) mod turns;

pub(crate) use difference::RunGroup;
pub use difference::{Comparison, compare_groups};
pub use page::render;
pub use sample::{Group, GroupError};
