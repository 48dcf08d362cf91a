//! The rules of `[logs.agree]`: log lines that state a fact on which all nodes must agree.

use regex::Regex;
use serde::Deserialize;

/// A regular expression for a log line. The groups whose names begin with `key` say what the line is about,
/// such as a term. The groups whose names begin with `value` say what the line states about that key.
#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
pub struct AgreementRule {
    pattern: Regex,
    /// The numbers of the groups that form the key, and of the groups that form the value.
    key_groups: Vec<usize>,
    value_groups: Vec<usize>,
}

/// What one log line states.
#[derive(Debug, PartialEq, Eq)]
pub struct LoggedFact<'a> {
    /// The text of each key group.
    pub key: Vec<&'a str>,
    /// The text of each value group. Empty if the rule has none; the value is then the node.
    pub value: Vec<&'a str>,
}

impl TryFrom<String> for AgreementRule {
    type Error = String;

    fn try_from(text: String) -> Result<AgreementRule, String> {
        let pattern = Regex::new(&text).map_err(|error| error.to_string())?;
        let (mut key_groups, mut value_groups) = (Vec::new(), Vec::new());
        for (number, name) in pattern.capture_names().enumerate() {
            match name {
                Some(name) if name.starts_with("key") => key_groups.push(number),
                Some(name) if name.starts_with("value") => value_groups.push(number),
                // A misspelt `value` would otherwise make the node the value, and fail every run.
                Some(name) => {
                    return Err(format!(
                        "the name of the group `{name}` must begin with `key` or `value`"
                    ));
                }
                None => {}
            }
        }
        if key_groups.is_empty() {
            let example = r"'became leader at term (?<key>\d+)'";
            return Err(format!("the pattern needs a group named `key`, as in {example}"));
        }
        Ok(AgreementRule { pattern, key_groups, value_groups })
    }
}

impl AgreementRule {
    /// The regular expression as the adapter file has it.
    pub fn pattern(&self) -> &str {
        self.pattern.as_str()
    }

    /// The facts that `line` states, one for each match of the pattern.
    pub fn facts<'a>(&self, line: &'a str) -> impl Iterator<Item = LoggedFact<'a>> {
        // Most lines do not match, and that is quicker to find out without the groups.
        let matches = self.pattern.is_match(line).then(|| self.pattern.captures_iter(line));
        matches.into_iter().flatten().filter_map(|groups| {
            // A group in another branch of an alternation has no text, and is left out.
            let texts = |numbers: &[usize]| {
                Vec::from_iter(numbers.iter().filter_map(|it| Some(groups.get(*it)?.as_str())))
            };
            let fact =
                LoggedFact { key: texts(&self.key_groups), value: texts(&self.value_groups) };
            // Without its value the line states nothing, and must not count as a statement about the node.
            let is_complete =
                !fact.key.is_empty() && fact.value.is_empty() == self.value_groups.is_empty();
            // All bytes that are not UTF-8 have become this character, so they cannot be compared.
            let is_text = fact.key.iter().chain(&fact.value).all(|it| !it.contains('\u{fffd}'));
            (is_complete && is_text).then_some(fact)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_keys_or_values_by_their_names() {
        let rule = |text: &str| AgreementRule::try_from(text.to_owned());
        let applied = rule(r"(g)(?<key_group>\d) applied (?<key>\d+)( (?<value>\w+))?").unwrap();
        let fact = LoggedFact { key: vec!["1", "812"], value: vec!["9f3a"] };
        assert_eq!(applied.facts("g1 applied 812 9f3a").next(), Some(fact));
        assert_eq!(["g1 applied 812", "other"].map(|line| applied.facts(line).count()), [0, 0]);
        assert!(rule(r"term (\d+)").unwrap_err().contains("needs a group named `key`"));
        assert!(rule(r"(?<key>\d+) (?<val>.)").unwrap_err().contains("`val`"));
    }
}
