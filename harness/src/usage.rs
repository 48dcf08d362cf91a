//! Errors for invalid options.

pub use check::usage::{BadUsage, bytes, duration, unknown};

/// Refuses `--bug` in a build without planted bugs, and unknown bugs.
pub fn check_bug(bug: Option<&str>) -> Result<(), BadUsage> {
    check_bug_in_build(bug, cfg!(feature = "planted-bugs"))
}

fn check_bug_in_build(bug: Option<&str>, has_planted_bugs: bool) -> Result<(), BadUsage> {
    let Some(name) = bug else { return Ok(()) };
    if !has_planted_bugs {
        return Err(BadUsage(format!(
            "--bug {name}: this build has no planted bugs\n\
             hint: cargo run -p harness --features planted-bugs -- --bug {name}"
        )));
    }
    #[cfg(feature = "simulation")]
    if planted_bugs::Bug::from_name(name).is_none() {
        return Err(unknown("bug", name, planted_bugs::BUGS.iter().map(|bug| bug.name())));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_without_planted_bugs_names_the_feature() {
        let BadUsage(message) = check_bug_in_build(Some("local-reads"), false).unwrap_err();
        for part in ["no planted bugs", "hint: cargo run", "planted-bugs"] {
            assert!(message.contains(part), "{message}");
        }
    }
}
