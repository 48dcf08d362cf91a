//! Many runs, each in a process of its own: what suites, searches, `--runs` and the explanations of
//! a run share.
//!
//! ```text
//! Job (a RunSpec) ── jobs: limits ── pool ── child_runs ──> ChildRun ──> Evidence
//!                                                              └──> RunRecord ──> folder, page, summary
//! ```
//!
//! A *night* is one run of a suite, or one search. `folder` has the nights of each in a folder of
//! results, and `shards` makes one night on several machines.

pub(crate) mod archive;
pub(crate) mod child_runs;
pub(crate) mod controls;
pub(crate) mod file_tree;
pub(crate) mod folder;
pub(crate) mod jobs;
pub(crate) mod key_figures;
pub(crate) mod machine;
pub(crate) mod maps;
mod overruns;
pub(crate) mod pool;
mod progress;
pub(crate) mod rate_probe;
mod run_evidence;
pub(crate) mod run_record;
mod running;
pub(crate) mod seeds;
pub(crate) mod series;
pub(crate) mod shards;
