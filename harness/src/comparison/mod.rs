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
//! Nights keep too little for that, and have too many figures for intervals of 95 %. Their samples
//! (`case_figures`) are compared by the stricter rule in `series`, by suites and by `compare` alike.

mod bootstrap;
pub(crate) mod case_figures;
mod difference;
mod inputs;
mod measure;
pub(crate) mod nights;
pub(crate) mod page;
mod rank_test;
mod sample;
pub(crate) mod series;
pub(crate) mod text;

pub(crate) use difference::RunGroup;
pub use difference::{Comparison, compare_groups};
pub use page::render;
pub use sample::{Group, GroupError};
