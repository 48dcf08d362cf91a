//! With default options, no command that exports or packs results lets a secret out, and no command deletes,
//! moves or replaces a file of the user.

use std::path::Path;

use test_runner::Requirement::{Python, Simulation};
use test_runner::Test;

use crate::exit_codes::folder_with;

pub(crate) fn tests() -> Vec<Test> {
    vec![Test::ci("secrets::no_export_has_a_secret", &[Python, Simulation], no_export_has_one)]
}

/// Each secret begins with `made-up-`, under a name that does not look secret. The script `harness` stands in for the program where `.ci/nightly`
/// would test the built-in store for an hour. After each command that makes runs, it traces a failed run, and saves a file
/// of the user in every folder that has a page, a record or a log.
const SCRIPT: &str = r#"
mkdir -p made-up-folder/made-up-project; mv mine.toml flawed.py made-up-folder/made-up-project
cd made-up-folder/made-up-project
echo made-up-key >key; chmod 600 key; echo made-up-password >password
export TOKEN=made-up-variable
cat >>mine.toml <<'END'
node.env = { TOKEN = "made-up-variable" }
node.files = [{ path = "colours.conf", text = "made-up-file" }]
settings.colour.values = ["made-up-setting"]
cluster.init = ["true", "made-up-init"]
END
sed -i 's/node.start = \[/&"env", "SHADE=made-up-argument", "COLOUR={{ settings.colour }}", /' mine.toml
sed -i 's/fault = .*/fault = [{ name = "a", sealed = true, install = ["true", "made-up-variable"], heal = ["true"] }]/' mine.toml
cat >n.toml <<'END'
reruns = 0
options = { adapter = "mine.toml", world = "simulated", nodes = 1, rate = 30, time-limit = "3s" }
matrix = [{ workloads = ["register"], faults = ["none"], options = [{ settings = "colour=made-up-setting", step = ["1s for 500ms: kill", "2s for 9ms: command a"] }] }]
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
secrets() { { find "$@"; grep -rha made-up- "$@"; } | grep -aoP 'made-up-\K[a-z]+' | sort -u | xargs; }
all='argument file folder init key note password project setting variable'

mkdir runner; git init -q --bare remote
"$CHECKOUT/.ci/history" restore
SHARD=1/1 "$CHECKOUT/.ci/nightly" run
test "$(secrets shard)" = "$all"
exits 1 "$CHECKOUT/.ci/nightly" merge
grep -q 'An exact replay on another machine needs' results/n/*/summary.md
exits 1 ./harness suite nightly
"$CHECKOUT/.ci/nightly" export
"$CHECKOUT/.ci/history" save
# An export must not depend on the present adapter file.
mv mine.toml moved.toml; ./harness export; mv moved.toml mine.toml
export ADAPTER="$PWD/mine.toml" BUDGET=1m WORLD=sealed GITHUB_STEP_SUMMARY="$PWD/summary"
GITHUB_OUTPUT=output exits 1 "$CHECKOUT/.github/actions/hunt/run" hunt
grep -q exported=true output
rm breakwater-site/breakwater; test ! -e breakwater-files.tar.gz
./harness accept runner/breakwater-results-*/all/hunt/*/findings/1.toml --issue=1 --budget=0s

git clone -q -b breakwater-history remote branch
for archive in shard-1.tar.gz night.tar.gz branch/*/*/*.tar.bz2; do
    mkdir -p "unpacked/$archive"; tar -xf "$archive" -C "unpacked/$archive"
done
for folder in site export unpacked/shard-1.tar.gz unpacked/night.tar.gz breakwater-site breakwater-results; do
    test -n "$(find $folder -name history.jsonl)"
done
test -n "$(find unpacked/branch -name 1.md)"
test -z "$(secrets site export unpacked breakwater-site breakwater-results summary accepted-findings.toml)"
mv accepted-findings.toml accepted.toml

# An export is enough to repeat a failure, and to start the next search.
run=$(find breakwater-results -name history.jsonl | head -n 1)
exits 1 ./harness replay "${run%/*}" >replayed
grep -q 'history.jsonl  the same' replayed
echo mine >breakwater-results/notes
GITHUB_OUTPUT=second BUDGET=0s exits 2 "$CHECKOUT/.github/actions/hunt/run" hunt 2>said
grep -q 'starting from the search' said
test -e breakwater-results/notes; test ! -e second

./harness export --include=packets --out=packets
test "$(secrets packets)" = password
./harness export --include=configuration --out=configured 2>said
grep -q 'read them before you share them' said
test "$(secrets configured/n/*/private/1.md)" = 'argument file init setting variable'
test -z "$(secrets configured/n/*/findings)"
./harness export --include=machine-files --out=files
test "$(secrets files)" = "$(echo "$all" | sed 's/ note//')"

# A continued search and a second report leave edited files alone.
search=$(dirname runner/breakwater-results-*/all/hunt/*/findings/1.md | head -n 1); search=${search%/*}
run=$(dirname "$(find "$search" -name report.html | head -n 1)")
edited="$search/findings/1.md $search/findings/1.toml $run/report.html"
for file in $edited; do echo '# made-up-note' >>"$file"; done
exits 1 ./harness hunt --continue "$search" --budget=0s
exits 1 ./harness report "$run"
test "$(grep -l made-up-note $edited | xargs)" = "$edited"
./harness export "$search" --out=continued
test -e continued/findings/1.md; test -z "$(secrets continued)"
exits 254 ./harness shrink "$run" --output flawed.py
exits 254 ./harness check "$run" --evidence "$run/history.jsonl"

exits 1 ./harness suite nightly
older=$(ls -d results/n/2*/ | grep -v '\.3/')
for night in $older; do echo '# made-up-note' >>"$night/findings/1.toml"; done
notes=$(grep -rl made-up-note results | sort)
./harness prune --keep=1
test "$(grep -rl made-up-note results | sort)" = "$notes"
test -z "$(find $older ! -type d ! -name breakwater-files.jsonl ! -exec grep -q made-up-note {} \; -print)"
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
