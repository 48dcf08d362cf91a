//! Shortens paths for the terminal. Stored results keep absolute paths, which work from any folder.

use std::path::Path;

use platform::output;

/// Prints a result, with the paths below the working directory made relative.
pub fn print(text: &str) {
    match std::env::current_dir() {
        Ok(here) => output::result(&relative_to(&here, text)),
        Err(_) => output::result(text),
    }
}

fn relative_to(folder: &Path, text: &str) -> String {
    let prefix = format!("{}/", folder.display());
    let mut parts = text.split(prefix.as_str());
    let mut shortened = parts.next().unwrap_or_default().to_owned();
    for rest in parts {
        let begins_word = shortened.ends_with([' ', '\'']);
        let path = rest.split(char::is_whitespace).next().unwrap_or_default();
        // A bare name would mean a program on the PATH, or a built-in scenario.
        let stays_a_path = path.contains('/') && !path.starts_with(['-', '/']);
        if !(begins_word && stays_a_path) {
            shortened.push_str(&prefix);
        }
        shortened.push_str(rest);
    }
    shortened
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortened_path_keeps_its_meaning() {
        let shorten = |text: &str| relative_to(Path::new("/job"), text);
        assert_eq!(shorten("page /job/out/1.html '/job/out/a b'"), "page out/1.html 'out/a b'");
        for text in
            ["run /job/breakwater a/b", "see /old/job/a/b", "see /jobs/a/b", "see /job/-a/b"]
        {
            assert_eq!(shorten(text), text);
        }
    }
}
