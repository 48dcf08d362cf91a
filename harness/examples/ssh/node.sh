#!/bin/sh
# Starts and breaks the etcd of one host; `on` sends it there. An action succeeds only once it has seen
# its effect, because the harness takes that as the evidence of a fault.
# usage: node.sh OWN_ADDRESS start|kill|isolate|reconnect [ADDRESS_OF_THE_CLUSTER...]
set -eu
own=$1
action=$2
shift 2
folder=$HOME/breakwater-etcd
chain=breakwater

rules() {
    if [ "$(id -u)" = 0 ]; then iptables --wait 5 "$@"; else sudo -n iptables --wait 5 "$@"; fi
}

# Waits up to 20 s for a condition.
await() {
    for _ in $(seq 200); do
        if "$@"; then return 0; fi
        sleep 0.1
    done
    echo "$own: timeout: $*" >&2
    return 1
}

is_running() {
    [ -e "$folder/pid" ] && grep -qs "$folder/data" "/proc/$(cat "$folder/pid")/cmdline"
}

is_gone() {
    ! is_running
}

is_listening() {
    is_running && ss -Hltn "src $own:2379" | grep -q .
}

has_dropped_packets() {
    rules --list "$chain" --numeric --verbose --exact | awk '$3 == "DROP" && $1 > 0 { seen = 1 } END { exit !seen }'
}

case $action in
start)
    mkdir -p "$folder"
    members=$(for host; do printf '%s=http://%s:2380,' "$host" "$host"; done)
    if is_gone; then
        nohup etcd --name "$own" --data-dir "$folder/data" --initial-cluster "${members%,}" \
            --listen-client-urls "http://$own:2379" --advertise-client-urls "http://$own:2379" \
            --listen-peer-urls "http://$own:2380" --initial-advertise-peer-urls "http://$own:2380" \
            </dev/null >>"$folder/log" 2>&1 &
        echo $! >"$folder/pid"
    fi
    await is_listening
    ;;
kill)
    is_running
    kill -KILL "$(cat "$folder/pid")"
    await is_gone
    ;;
isolate)
    # Only packets of the other members are dropped, so clients and SSH still reach the host.
    rules --new-chain "$chain"
    rules --insert INPUT --jump "$chain"
    for host; do
        [ "$host" = "$own" ] || rules --append "$chain" --source "$host" --jump DROP
    done
    await has_dropped_packets
    ;;
reconnect)
    rules --delete INPUT --jump "$chain"
    rules --flush "$chain"
    rules --delete-chain "$chain"
    ;;
*)
    echo "node.sh: unknown action $action" >&2
    exit 2
    ;;
esac
