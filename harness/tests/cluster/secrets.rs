//! With default options, no command that exports or packs results lets a secret out, and `prune` deletes
//! none of the user's files.

use std::path::Path;

use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::exit_codes::folder_with;

pub(crate) fn tests() -> Vec<Test> {
    vec![Test::ci("secrets::no_export_has_a_secret", &[Python, Simulation], no_export_has_one)]
}

/// Each secret begins with `made-up-`. The script `harness` stands in for the program where `.ci/nightly`
/// would test the built-in store for an hour. After each command that makes runs, it traces a failed run, and saves a file
/// of the user in every folder that has a page, a record or a log.
const SCRIPT: &str = r#"
echo made-up-key >key; chmod 600 key; echo made-up-password >password
export TOKEN=made-up-variable
echo 'node.env = { TOKEN = "made-up-variable" }' >>mine.toml
sed -i 's/fault = .*/fault = [{ name = "a", sealed = true, install = ["true", "made-up-variable"], heal = ["true"] }]/' mine.toml
cat >n.toml <<'END'
reruns = 0
options = { adapter = "mine.toml", world = "simulated", nodes = 1, rate = 30, time-limit = "3s" }
matrix = [{ workloads = ["register"], faults = ["none"], options = [{ step = ["1s for 500ms: kill", "2s for 9ms: command a"] }] }]
END
cat >harness <<'END'
#!/bin/sh
case "$1 $2" in
'suite nightly') shift 2; [ $# = 0 ] || shift 3; set -- suite n.toml --explain-budget=0s "$@" ;;
'hunt --from-latest' | sealed-check*) exit 0 ;;
hunt*) set -- "$@" --findings=1 --explain-budget=0s --jobs=1 ;;
esac
"$PROGRAM" "$@"; code=$?
case $1 in suite | merge)
    for folder in shard results breakwater-results; do
        run=$(find $folder -name world-files 2>/dev/null | head -n 1)
        [ -z "$run" ] || "$PROGRAM" trace "${run%/*}"
        find $folder \( -name '*.html' -o -name '*.jsonl' -o -name log \) -printf '%h\n' 2>/dev/null |
            while read -r place; do
                for name in adapter-2.toml 7.md 7.stdout why.txt; do
                    [ -e "$place/$name" ] || echo made-up-note >"$place/$name"
                done
            done
    done ;;
esac
exit $code
END
chmod +x harness
export HARNESS="$PWD/harness" RUNNER_TEMP="$PWD/runner" HISTORY_REMOTE="$PWD/remote" HISTORY_RUN=1
exits() { wanted=$1; shift; code=0; "$@" || code=$?; test $code = "$wanted"; }
secrets() { grep -rhaoE 'made-up-[a-z]+' "$@" | sort -u | xargs; }

mkdir runner; git init -q --bare remote
"$CHECKOUT/.ci/history" restore
SHARD=1/1 "$CHECKOUT/.ci/nightly" run
test "$(secrets shard)" = 'made-up-key made-up-note made-up-password made-up-variable'
exits 1 "$CHECKOUT/.ci/nightly" merge
grep -q 'An exact replay on another machine needs' results/n/*/summary.md
exits 1 ./harness suite nightly
"$CHECKOUT/.ci/nightly" export
"$CHECKOUT/.ci/history" save
./harness export
ADAPTER=mine.toml BUDGET=1m WORLD=sealed exits 1 "$CHECKOUT/.github/actions/hunt/run" hunt
rm breakwater-site/breakwater; test ! -e breakwater-files.tar.gz

git clone -q -b breakwater-history remote branch
for archive in shard-1.tar.gz night.tar.gz branch/*/*/*.tar.bz2; do
    mkdir -p "unpacked/$archive"; tar -xf "$archive" -C "unpacked/$archive"
done
for folder in site export unpacked/shard-1.tar.gz unpacked/night.tar.gz breakwater-site breakwater-results; do
    test -n "$(find $folder -name history.jsonl)"
done
test -n "$(find unpacked/branch -name 1.md)"
test -z "$(secrets site export unpacked breakwater-site breakwater-results)"

./harness export --include=packets --out=packets
test "$(secrets packets)" = made-up-password
./harness export --include=machine-files --out=files
test "$(secrets files)" = 'made-up-key made-up-password made-up-variable'

exits 1 ./harness suite nightly
notes=$(grep -rl made-up-note results | sort)
older=$(ls -d results/n/2*/ | grep -v '\.3/')
./harness prune --keep=1
test "$(grep -rl made-up-note results | sort)" = "$notes"
test -z "$(find $older ! -type d ! -exec grep -q made-up-note {} \; -print)"
"#;

fn no_export_has_one() {
    let dir = folder_with("has-secrets");
    let mut shell = dir.command_of(Path::new("sh"), &["-euxc", SCRIPT]);
    shell.env("PROGRAM", env!("CARGO_BIN_EXE_harness"));
    shell.env("CHECKOUT", concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    // The nightly workflow runs this test too.
    for name in ["BUG", "INCLUDE", "GITHUB_REF", "GITHUB_RUN_ID", "GITHUB_OUTPUT", "LAST_GOOD"] {
        shell.env_remove(name);
    }
    dir.start_command(shell).wait().assert_code(0);
}
