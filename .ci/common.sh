# shellcheck shell=sh
# The environment and the helpers of the scripts in this folder. They source it in the project's root.

CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$HOME/.cache/breakwater-target}"
# A skipped test is a failure.
BREAKWATER_NO_SKIP=1
if ! command -v cargo >/dev/null 2>&1; then
    PATH="${CARGO_HOME:-$HOME/.cargo}/bin:$PATH"
fi
export CARGO_TARGET_DIR BREAKWATER_NO_SKIP PATH

# Runs a command, and prints its duration and exit code. Returns that code.
step() {
    printf '\n== %s\n' "$*"
    step_began=$(date +%s)
    step_status=0
    "$@" || step_status=$?
    printf '== %s: %s s, exit code %s\n' "$*" "$(($(date +%s) - step_began))" "$step_status"
    return "$step_status"
}
