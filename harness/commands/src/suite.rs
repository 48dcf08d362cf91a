//! The subcommand `suite`.

use campaign::executor::shards::FailedStart;
use campaign::suites::definition::{self, BUILT_IN, BuiltInSuite};
use campaign::suites::night::{Selection, SuiteSpec};
use platform::output;
use report::exit_code::Tally;
use runner::run::process::relative_paths;

/// Must be called while the process has one thread.
pub fn run(spec: &SuiteSpec) -> anyhow::Result<Tally> {
    let Some(name) = &spec.suite else {
        for BuiltInSuite { name, .. } in BUILT_IN {
            output::result(&format!("{name:<10} {}\n", definition::load(name)?.about));
        }
        return Ok(Tally::single_success());
    };
    if spec.list {
        output::result(&Selection::new(name, spec)?.listing());
        return Ok(Tally::single_success());
    }
    let run = || Selection::new(name, spec)?.run(spec);
    let ended = run().inspect_err(|error| {
        FailedStart::write(&spec.shard, &definition::name_of(name), &spec.out, error)
    })?;
    relative_paths::print(&ended.summary);
    Ok(ended.tally)
}
