//! Released functions that return the exit code of a tally.

use std::io::{self, Write};

use crate::command::write_simulation;
use crate::model_check::{ModelCheckCommand, write_model_check};
use crate::worlds::{ModelCheckArgs, SimulateArgs};
use crate::{ExploreArgs, SimulateCommand, commands};

#[doc(hidden)]
pub fn run_simulation(args: SimulateArgs) -> anyhow::Result<i32> {
    Ok(commands::simulate(args)?.exit_code())
}

#[doc(hidden)]
pub fn run_model_check(args: &ModelCheckArgs) -> anyhow::Result<i32> {
    Ok(commands::model_check(args)?.exit_code())
}

#[doc(hidden)]
pub fn explore(args: &ExploreArgs) -> anyhow::Result<i32> {
    Ok(commands::explore(args)?.exit_code())
}

#[doc(hidden)]
pub fn simulate(command: &SimulateCommand, out: &mut impl Write) -> io::Result<i32> {
    Ok(write_simulation(command, out)?.exit_code())
}

#[doc(hidden)]
pub fn model_check_command(command: &ModelCheckCommand, out: &mut impl Write) -> io::Result<i32> {
    Ok(write_model_check(command, out)?.exit_code())
}
