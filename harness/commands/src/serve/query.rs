//! Parses the query string of a URL: `?q=kill&verdict=invalid&a=RUN&a=RUN`.

/// Maximum number of name-value pairs in a query. Further pairs are ignored.
const PAIRS_MAX: usize = 500;

/// The names and values of a query, in order. A name may occur more than once.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Query {
    pairs: Vec<(String, String)>,
}

impl Query {
    /// Parses the part of a URL after the question mark.
    pub(super) fn parse(text: &str) -> Query {
        let pairs = form_urlencoded::parse(text.as_bytes()).into_owned();
        Query { pairs: pairs.take(PAIRS_MAX).collect() }
    }

    /// The first value of this name; empty if there is none.
    pub(super) fn one(&self, name: &str) -> &str {
        let found = self.pairs.iter().find(|(known, _)| known == name);
        found.map_or("", |(_, value)| value.as_str())
    }

    /// All values of this name.
    pub(super) fn all<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.pairs.iter().filter(move |(known, _)| known == name).map(|(_, value)| value.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_decoded_and_may_come_twice() {
        let query = Query::parse("q=kill+n1%26n2&a=x%2Fy&a=z&empty");
        assert_eq!(query.one("q"), "kill n1&n2");
        assert_eq!(query.all("a").collect::<Vec<_>>(), ["x/y", "z"]);
        assert_eq!(query.one("absent"), "");
    }

    #[test]
    fn a_path_comes_back_as_it_went() {
        let odd = "register-kill+pause/2026 \"<x>&%";
        let written = campaign::render::page::encode_path(odd);
        assert!(!written.contains(['"', '<', '&', ' ']));
        assert_eq!(percent_encoding::percent_decode_str(&written).decode_utf8_lossy(), odd);
    }
}
