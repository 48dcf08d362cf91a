//! Released functions that return the exit code of those in [`commands`].

use crate::args::{CheckArgs, ConvertArgs, VerifyArgs, WatchArgs};
use crate::commands;

#[doc(hidden)]
pub fn check(args: &CheckArgs, version: &str) -> anyhow::Result<i32> {
    Ok(commands::check(args, version)?.exit_code())
}

#[doc(hidden)]
pub fn watch(args: &WatchArgs) -> anyhow::Result<i32> {
    Ok(commands::watch(args)?.exit_code())
}

#[doc(hidden)]
pub fn convert(args: &ConvertArgs) -> anyhow::Result<i32> {
    Ok(commands::convert(args)?.exit_code())
}

#[doc(hidden)]
pub fn verify(args: &VerifyArgs) -> anyhow::Result<i32> {
    Ok(commands::verify(args)?.exit_code())
}
