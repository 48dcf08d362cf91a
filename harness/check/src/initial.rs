//! Parses initial values of objects, as written on the command line and in manifests.

use anyhow::Context;
use workloads::history::Value;
use workloads::model::Initial;

/// The parsed value of `--initial`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct InitialValues {
    /// None for the default of the model.
    pub(crate) initial: Option<Initial>,
    /// The sum of all accounts, which manifests store in the same column.
    pub(crate) total: Option<i64>,
}

/// Parses `null`, `0`, `{"x":0}`, `any` (or `0-or-written`), `empty`, `total=30`. An empty text
/// stands for no value.
pub(crate) fn parse(text: &str) -> anyhow::Result<InitialValues> {
    let initial = match text {
        "empty" | "-" => None,
        "" => Some(Initial::Value(Value::from(""))),
        "0-or-written" => Some(Initial::Any),
        _ => match text.strip_prefix("total=").map(str::parse) {
            Some(total) => {
                let total = total.context("invalid --initial: expected total=N")?;
                return Ok(InitialValues { initial: None, total: Some(total) });
            }
            None => Some(text.parse().context("invalid --initial")?),
        },
    };
    Ok(InitialValues { initial, total: None })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_words_of_manifests_are_known() {
        let initial = |text: &str| parse(text).unwrap().initial;
        assert_eq!(initial("null"), Some(Initial::Value(Value::Null)));
        assert_eq!(initial("0"), Some(Initial::Value(0.into())));
        assert_eq!(initial(""), Some(Initial::Value("".into())));
        assert_eq!(initial("any"), Some(Initial::Any));
        assert_eq!(initial("0-or-written"), Some(Initial::Any));
        assert_eq!(initial("empty"), None);
        assert_eq!(parse("total=30").unwrap().total, Some(30));
        assert!(parse("{").is_err());
        assert!(parse("total=x").is_err());
    }
}
