//! Runs on machines with other files, limits, variables, mounts and kernels.

use std::path::Path;

use test_runner::Requirement::{Fuse, Namespaces, OrdinaryUser, Python, Simulation};
use test_runner::Test;

use crate::binary::TestFolder;

pub(crate) fn tests() -> Vec<Test> {
    let scripts = [
        ("a_failure_keeps_its_files", KEPT_FILES),
        ("a_replay_has_the_same_user_and_the_files_under_all_names", INDIRECT),
        ("a_night_keeps_each_file_once", NIGHT),
        ("a_replay_has_the_same_limit_of_files", FILE_LIMIT),
        ("a_finding_is_tested_in_the_users_checkout", CHECKOUTS),
        ("a_lack_of_threads_or_space_hides_no_verdict", SCARCE),
        ("the_shell_changes_no_verdict", SHELL),
        ("a_project_may_lie_anywhere", FOLDERS),
        ("a_kernel_keeps_the_faults_that_it_can_make", KERNELS),
    ];
    let test = |(name, script)| {
        let needs = &[OrdinaryUser, Namespaces, Fuse, Simulation, Python];
        Test::ci(&format!("other_machines::{name}"), needs, move || run(script))
    };
    scripts.map(test).into()
}

/// `expect CODE ARGUMENT...` runs the harness, and `said TEXT` looks at its output.
const PRELUDE: &str = r#"
set -eEx
trap 'cat "$top/said" >&2' ERR
expect() { local code=0; "$harness" "${@:2}" >"$top/said" 2>&1 || code=$?; test $code = $1; }
said() { grep -q -- "$1" "$top/said"; }
export top=$PWD tiny='--adapter adapter.toml --nodes 2 --keys 1 --rate 20 --seed 1 --faults none --time-limit 2s'
export -f expect said
mkdir -p a/project; cd a/project
expect 0 init --language python
"#;

const KEPT_FILES: &str = r#"
mkdir ../lib; touch ../lib/neighbour.py; chmod a-w ../lib
sed -i '1i import os, sys; sys.path.append(os.path.abspath(__file__ + "/.." * 2 + "/lib")); import neighbour' store.py
expect 1 $tiny --world sealed --time-limit 5s --step '1s for 3s: partition n2'
sed -i '/# BUG/,+1d' store.py
echo 'raise SystemExit(1)' >json.py
ulimit -Sn 500 -Ss 4096
expect 1 replay results/latest; said 'system calls   the same'
rm json.py
expect 0 replay results/latest --adapter adapter.toml
mkdir ../clone; cp *.* ../clone; cp $(grep -l '# BUG' results/latest/world-files/*) ../clone/store.py
(cd ../clone; expect 1 confirm ../project/results/latest --runs 1)

cp -r results/latest/ $top/copy; cd $top; chmod u+w a/lib; rm -r a
expect 1 replay copy; said 'system calls   the same'
expect 0 shrink copy --output small.toml --runs 1 --tries 1; said 'run it again .* replay '
grep partition small.toml
test ! -e a

truncate -s 0 $(grep -l '# BUG' copy/world-files/*)
expect 254 replay copy; said 'store.py is missing or damaged'
"#;

const INDIRECT: &str = r#"
mkdir conf; for name in appended moved linked conf/behind; do echo -n "$name " >$name; done
cat - store.py >first.py <<END
import os, sys
if not os.path.exists((here := os.path.dirname(__file__)) + "/new"):
    os.system(f"""cd {here}; mv moved new; echo -n + >>appended; ln linked hard; ln -s {here}/conf {sys.argv[2]}/soft
                  cat appended new hard {sys.argv[2]}/soft/behind; id -u""")
END
mv first.py store.py
failing() { expect 1 $tiny --world sealed --time-limit 5s --step "1s for 3s: partition n2"; cp -r results/latest/ $top/$1; }
export -f failing
# If the folder of the test belongs to root, the world refuses these writes.
failing refused
own=$(mktemp -d -p /tmp); trap 'rm -rf $own' EXIT; cp -r . $own; cd $own
for user in 0 1234; do
    unshare --map-user $user --map-group $user bash -ec "failing $user"
done
cd $top; rm -r a $own
expect 1 replay refused; said 'system calls   the same'
for user in 0 1234; do
    expect 1 replay $user; said 'system calls   the same'
    grep "+.*moved linked conf/behind $user" $user/replays/1/latest/nodes/n*/log | grep appended
done
"#;

const FILE_LIMIT: &str = r#"
sed -i '1i import resource; print(resource.getrlimit(resource.RLIMIT_NOFILE), flush=True)' store.py
(ulimit -n 900; expect 0 $tiny --world sealed)
expect 0 replay results/latest; said 'system calls   the same'
grep -F '(900, 900)' results/latest/replays/1/latest/nodes/n1/log
ulimit -n 800
"$harness" replay results/latest >$top/said 2>&1 || true; said 'could open 900 files'
"#;

const CHECKOUTS: &str = r#"
expect 1 $tiny --world sealed --time-limit 5s --step '1s for 3s: partition n2'
expect 0 shrink results/latest --output small.toml --runs 1 --tries 1
mkdir -p ../clone/build; cp *.* ../clone
sed -i '/# BUG/,+1d' store.py
cd ../clone/build
expect 1 run --scenario ../small.toml; said 'testing .*/clone/adapter.toml'
expect 1 confirm ../small.toml --runs 1
expect 0 run --scenario ../small.toml --adapter $top/a/project/adapter.toml
"#;

const SCARCE: &str = r#"
mkdir small
unshare --user --map-root-user --mount bash -exc '
mount -t tmpfs -o size=133m none small
expect 1 $tiny --world sealed --time-limit 5s --step "1s for 3s: partition n2" --out small
said "files that the run has read are not kept"
test -s small/latest/report.html -a ! -e small/latest/world-files -a ! -e small/.world-files'

sed -i '1i import threading as t; [t.Thread(target=t.Event().wait, daemon=True).start() for _ in range(200)]' store.py
# In a user namespace only its own threads count.
unshare --map-current-user bash -exc '
ulimit -u 150; expect 255 $tiny --world sealed; said "no more threads"'
sed -i '1i import resource; resource.setrlimit(resource.RLIMIT_NPROC, (150, 150))' store.py
"$harness" $tiny --world sealed >$top/said 2>&1 || true; said "start new thread"
test -z "$(grep 'no more threads' $top/said)"
"#;

const NIGHT: &str = r#"
cat >two.toml <<END
reruns = 0
options = { adapter = "adapter.toml", world = "sealed", nodes = 2, keys = 1, time-limit = "5s", step = "1s for 3s: partition n2" }
matrix = [{ workloads = ["register"], faults = ["none"], options = [{ rate = 20 }, { rate = 21 }] }]
END
for shard in 1 2; do
    expect 1 suite two.toml --seed 1 --explain-budget 0s --shard $shard/2 --out shard-$shard
done
expect 1 merge shard-1 shard-2
copies() { grep -rl 'BUG: may be stale' "$@"; }
test $(copies results/two/*/runs | wc -l) -ge 2
test $(copies results | xargs stat -c %i | sort -u | wc -l) = 1
expect 0 site
test -z "$(copies site)"
"#;

const SHELL: &str = r#"
sed -i '/# BUG/,+1d' store.py
cat - store.py >pooled.py <<END
import os, socket, sys
assert "Https_Proxy" not in os.environ
print(os.environ.get("OWN"), flush=True)
listener = socket.create_server((sys.argv[1].split(":")[0], 7100))
pool = [(socket.create_connection(listener.getsockname()), listener.accept()) for _ in range(100)]
END
mv pooled.py store.py
export Https_Proxy=http://127.0.0.1:9 OWN=arrived
ulimit -Sn 150 -Sf 200
expect 0 $tiny --world sealed
expect 0 $tiny
grep arrived results/latest/nodes/n1/log
ulimit -n 300
expect 255 $tiny --world sealed; said 'more than 300 open files'
(ulimit -n 60; expect 255 $tiny; said 'more than 60 open files')
sed -i '1i import os, threading; threading.Timer(1, lambda: os.system("truncate -s 2G large") and os._exit(1)).start()' store.py
sed -i '/^pool/d' store.py
ulimit -f 1000000
expect 1 $tiny --world sealed --time-limit 3s; said 'hard limit on file size'
"#;

const FOLDERS: &str = r#"
sed -i '/# BUG/,+1d' store.py
unshare --user --map-root-user --mount bash -exc '
mount -t tmpfs none /mnt; mount -t tmpfs none /run
for folder in /mnt/c/project /mnt/home/me /mnt /run/media/drive; do
    mkdir -p $folder; cp $top/a/project/*.* $folder; cd $folder
    expect 0 $tiny --world sealed
    cmp results/latest/history.jsonl /mnt/c/project/results/latest/history.jsonl
done
expect 0 $tiny --out real
test -s real/latest/report.html'
"#;

/// The library turns the `LACKING` families of nftables into a family that no kernel has. `old` runs a command
/// without `PR_GET_AUXV`, which came with Linux 6.4.
const KERNELS: &str = r#"
cc -o old -x c - <<END
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <unistd.h>
int main(int count, char **words) {
    struct sock_filter rules[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, 0x41555856, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {4, rules};
    return prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter)
        || execvp(words[1], words + 1);
}
END
./old bash -c 'expect 0 $tiny --world sealed'

cc -shared -fPIC -o kernel.so -x c - <<END
#include <linux/netlink.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
ssize_t send(int fd, const void *data, size_t size, int flags) {
    struct sockaddr own = {0};
    socklen_t length = sizeof own;
    getsockname(fd, &own, &length);
    int left = own.sa_family == AF_NETLINK ? size : 0;
    for (struct nlmsghdr *message = (void *)data; NLMSG_OK(message, left); message = NLMSG_NEXT(message, left)) {
        char *family = NLMSG_DATA(message);
        if (message->nlmsg_type >> 8 == 10 && strchr(getenv("LACKING"), '0' + *family)) *family = 6;
    }
    return sendto(fd, data, size, flags, 0, 0);
}
END
mkdir bin; ln -s /bin/false bin/iptables
export LD_PRELOAD=$PWD/kernel.so PATH=$PWD/bin:$PATH
faults=(--nodes 3 --rate 30 --faults none --time-limit 10s --step '1s for 2s: partition n1, incoming' --step '7s for 1s: power-loss n2')
LACKING=7 expect 0 "${faults[@]}" --step '4s for 2s: delay 50ms'
LACKING=57 expect 0 "${faults[@]}"; said 'platform loopback'
"#;

fn run(script: &str) {
    let dir = TestFolder::new();
    let mut shell = dir.command_of(Path::new("bash"), &["-c", &format!("{PRELUDE}{script}")]);
    shell.env("harness", dir.command(&[]).get_program());
    dir.start_command(shell).wait().assert_code(0);
}
