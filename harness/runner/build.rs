//! Puts the level of optimisation into the binary, for `run.json` and `bench`.

fn main() {
    let level = std::env::var("OPT_LEVEL").unwrap_or_default();
    println!("cargo::rustc-env=BREAKWATER_OPT_LEVEL={level}");
    println!("cargo::rerun-if-changed=build.rs");
}
