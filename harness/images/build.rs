//! Compiles the two files in `sdk`, which every container gets.

use std::path::PathBuf;

const WITHOUT_LIBC: [&str; 4] = ["-nostdlib", "-ffreestanding", "-fno-stack-protector", "-s"];

fn main() {
    println!("cargo::rerun-if-changed=sdk");
    compile("sdk/voidstar.c", "libvoidstar.so", &["-shared", "-Wl,-soname,libvoidstar.so"]);
    compile("sdk/stop_faults.c", "stop-faults", &["-static"]);
}

fn compile(source: &str, name: &str, flags: &[&str]) {
    let folder = PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo sets it"));
    let compiler = cc::Build::new()
        .opt_level(2)
        .inherit_rustflags(false)
        .flag_if_supported("-mno-outline-atomics")
        .get_compiler();
    let mut command = compiler.to_command();
    command.args(WITHOUT_LIBC).args(flags).arg(source).arg("-o").arg(folder.join(name));
    assert!(command.status().is_ok_and(|status| status.success()), "{command:?} failed");
}
