//! Compares the metrics of runs, for `breakwater compare` and for suites.
//!
//! ```text
//! folders of runs ── groups ──┐
//!                             ├── case_figures ── rule, turns ──> Comparison ──> text, page, JSON
//! suite runs ─────── nights ──┘
//! ```
//!
//! `case_metrics` takes samples of each metric from a run. `rule` decides from the samples whether a
//! metric has regressed, and `turns` does so for runs of two programs that alternated on one machine.

pub(crate) mod case_metrics;
mod difference;
mod groups;
mod inputs;
pub mod nights;
pub mod page;
mod rank_test;
pub(crate) mod rule;
pub mod series;
pub mod text;
pub(crate) mod turns;

pub(crate) use difference::RunGroup;
pub use groups::{Group, compare_groups};
pub use page::render;
