//! Makes `cargo test -p CRATE` reuse the libraries that `cargo test --workspace` has built.
//!
//! Cargo turns on only the features that the selected packages ask for, and compiles a library again
//! for each set of features. Every crate has this one as a dev-dependency, and this one asks for the
//! features of the whole workspace. `.ci/one-build` checks the result.
