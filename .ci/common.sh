# shellcheck shell=sh
# The environment and the helpers of the scripts in this folder. They source it in the project's root.

CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$HOME/.cache/breakwater-target}"
# .ci/setup installs programs from PyPI and conda-forge here.
BREAKWATER_TOOLS="${BREAKWATER_TOOLS:-$HOME/.cache/breakwater-tools}"
# The cache of incremental builds slows a single build down.
CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"
# A skipped test is a failure.
BREAKWATER_NO_SKIP=1
if ! command -v cargo >/dev/null 2>&1; then
    PATH="${CARGO_HOME:-$HOME/.cargo}/bin:$PATH"
fi
export CARGO_TARGET_DIR CARGO_INCREMENTAL BREAKWATER_TOOLS BREAKWATER_NO_SKIP PATH

# RocksDB is compiled again if the path of its compiler script changes. So the script of the checkout
# that filled the target folder stays in use while it equals ours.
compiler_variable=CXX_$(uname -m)_unknown_linux_gnu
compiler_before=$(cat "$CARGO_TARGET_DIR"/debug/build/librocksdb-sys/*/run/stdout 2>/dev/null |
    sed -n "s/^$compiler_variable = Some(\(.*\))\$/\1/p" | tail -n 1)
if cmp -s "$compiler_before" .cargo/rocksdb-cxx; then
    export "$compiler_variable=$compiler_before"
fi

# Runs a command, and prints its duration and exit code. Returns that code.
step() {
    printf '\n== %s\n' "$*"
    step_began=$(date +%s)
    step_status=0
    "$@" || step_status=$?
    printf '== %s: %s s, exit code %s\n' "$*" "$(($(date +%s) - step_began))" "$step_status"
    return "$step_status"
}
