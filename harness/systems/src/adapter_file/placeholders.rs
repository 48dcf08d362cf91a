//! The placeholders of format 1, such as `{ip}`, and the templates that they stand for.

/// Each placeholder with its expression. The first is allowed everywhere, the others only where a
/// node is meant.
const PLACEHOLDERS: [(&str, &str); 9] = [
    ("here", "{{ here }}"),
    ("node", "{{ node }}"),
    ("number", "{{ number }}"),
    ("ip", "{{ ip }}"),
    ("port", "{{ port }}"),
    ("data", "{{ data }}"),
    (
        "peers",
        "{% for peer in peers %}{{ ',' if not loop.first }}{{ peer.node }}={{ peer.address }}\
         {% endfor %}",
    ),
    ("peer-addresses", "{{ peers | map(attribute='address') | join(',') }}"),
    ("peer-ips", "{{ peers | map(attribute='ip') | join(',') }}"),
];

/// The template with the same result. All other braces stay text.
pub(super) fn to_template(text: &str) -> String {
    let mut parts = text.split('{');
    let mut template = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let known = |(name, expression): &(&str, &'static str)| {
            Some((*expression, part.strip_prefix(name)?.strip_prefix('}')?))
        };
        let (expression, rest) = PLACEHOLDERS.iter().find_map(known).unwrap_or(("{{ '{' }}", part));
        template += expression;
        template += rest;
    }
    template
}

/// Refuses unknown placeholders in an argument of format 1, and the templates of format 2.
pub(super) fn check(word: &str, is_of_node: bool) -> Result<(), String> {
    let known = &PLACEHOLDERS[..if is_of_node { PLACEHOLDERS.len() } else { 1 }];
    let is_template = |name: &str| word.contains(&format!("{{{{ {name}"));
    if PLACEHOLDERS.iter().map(|(name, _)| *name).chain(["address", "settings."]).any(is_template) {
        return Err(format!("{word:?} is a template, which needs `format = 2` in the first line"));
    }
    let is_known = |name: &str| known.iter().any(|(placeholder, _)| *placeholder == name);
    let Some(name) = names_in_braces(word).find(|name| !is_known(name)) else { return Ok(()) };
    let known: Vec<String> = known.iter().map(|(name, _)| format!("{{{name}}}")).collect();
    Err(format!("unknown placeholder {{{name}}} in {word:?}; there are {}", known.join(", ")))
}

/// Refuses placeholders in an argument of format 2, where they would stay text.
pub(super) fn refuse(word: &str) -> Result<(), String> {
    let is_old = |(name, _): &&(&str, &str)| {
        word.match_indices(&format!("{{{name}}}")).any(|(at, _)| !word[..at].ends_with(['{', '$']))
    };
    match PLACEHOLDERS.iter().find(is_old) {
        Some((name, template)) => Err(format!("in format 2, {{{name}}} is written {template}")),
        None => Ok(()),
    }
}

/// Whether a word that is no script has `{address}`, which is neither a placeholder nor a template.
pub(super) fn has_bare_address(word: &str) -> bool {
    let is_script = word.contains(|letter: char| letter.is_whitespace() || "'\"".contains(letter));
    !is_script
        && !word.contains("{{address}")
        && names_in_braces(word).any(|name| name == "address")
}

/// Finds names in braces: `ip` and `port` in `{ip}:{port}`, but none in `${variable}`, `{}` or
/// `{"json": 1}`.
fn names_in_braces(word: &str) -> impl Iterator<Item = &str> {
    word.match_indices('{').filter_map(|(at, _)| {
        let name = &word[at + 1..][..word[at + 1..].find('}')?];
        let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_lowercase() || c == '-');
        (is_name && !word[..at].ends_with('$')).then_some(name)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_braces_are_no_placeholders() {
        let names = |word| names_in_braces(word).collect::<Vec<_>>();
        assert_eq!(names("{ip}:{port}"), ["ip", "port"]);
        assert_eq!(names("${home} {} {\"a\": 1} {Upper} {open"), Vec::<&str>::new());
    }
}
