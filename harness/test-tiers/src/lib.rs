//! The attribute that puts a test function into a tier. The usual test filters select the tier:
//!
//! ```text
//! quick  not ignored                          cargo test --workspace
//! ci     ignored                              cargo test --workspace -- --ignored --skip full_size
//! full   ignored, `full_size` in the name     cargo test --workspace -- --ignored full_size
//! ```

use proc_macro::{TokenStream, TokenTree};

/// Makes a function a test of a tier: `#[tier(ci)]` replaces `#[test]`, and stands before
/// `#[tokio::test]`. A plain `#[test]` is in the quick tier.
///
/// A function that takes a size, such as a number of seeds, can be in several tiers.
/// `#[tier(quick = 5, ci = 50, full = 1_000)]` makes the tests `FUNCTION::quick`, `FUNCTION::ci`
/// and `FUNCTION::full_size`.
#[proc_macro_attribute]
pub fn tier(arguments: TokenStream, function: TokenStream) -> TokenStream {
    let words = Vec::from_iter(function.clone().into_iter().map(|token| token.to_string()));
    let name = words.iter().skip_while(|word| *word != "fn").nth(1).expect("expected a function");
    let arguments = Vec::from_iter(arguments);
    let added = if let [tier] = &arguments[..] {
        let tier = tier.to_string();
        let is_named_full = name.contains("full_size");
        assert!(
            is_named_full == (tier == "full"),
            "full tests, and only they, need `full_size` in the name"
        );
        // An async function has the test attribute of its runtime.
        let test = if words.iter().any(|word| word == "async") { "" } else { "#[test]" };
        format!("{} {test}", ignore_attribute(&tier))
    } else {
        let sizes =
            arguments.split(|token| matches!(token, TokenTree::Punct(mark) if *mark == ','));
        let tests = sizes.map(|argument| {
            let [tier, _equals, size @ ..] = argument else { panic!("expected `TIER = SIZE`") };
            let (tier, size) = (tier.to_string(), TokenStream::from_iter(size.to_vec()));
            let test = if tier == "full" { "full_size" } else { &tier };
            format!("#[test] {} fn {test}() {{ {name}({size}); }}", ignore_attribute(&tier))
        });
        format!("mod {name} {{ use super::*; {} }}", String::from_iter(tests))
    };
    TokenStream::from_iter([added.parse().expect("the added code is valid"), function])
}

fn ignore_attribute(tier: &str) -> &'static str {
    match tier {
        "quick" => "",
        "ci" => r#"#[ignore = "ci tier: add `-- --ignored --skip full_size`"]"#,
        "full" => r#"#[ignore = "full tier: add `-- --ignored`"]"#,
        _ => panic!("the tiers are `quick`, `ci` and `full`"),
    }
}
