#!/bin/sh
# Prints what a container is like. Its probes change nothing outside of the container.

can() {
    if "$@" >/dev/null 2>&1; then echo yes; else echo no; fi
}

get() {
    wget -qO- "http://$1:8080/"
}

await() {
    for _ in $(seq 300); do
        "$@" >/dev/null 2>&1 && return
        sleep 0.1
    done
}

if [ "$1" = root ]; then
    echo new >/data/next
    echo "a file of the image is replaced: $(mv /data/next /data/dump && cat /data/dump)"
    echo "block devices: $(find /dev -type b | wc -l)"
    echo "/dev/kmsg: $(can test -e /dev/kmsg)"
    echo "/proc/sys opens for writing: $(can sh -c ': >>/proc/sys/vm/swappiness')"
    echo "/sys opens for writing: $(can sh -c ': >>/sys/kernel/mm/transparent_hugepage/enabled')"
    echo "mounts: $(can mount -t tmpfs none /data)"
    exit
fi

await test -e /common/root
await awk 'END { exit NR < 3 }' /common/starts
for name in n1 probes-app-1 probes-app-2; do
    await get $name
done
cat /common/root
echo "starts by the policy: $(wc -l </common/starts)"
echo "host name: $(hostname) $(cat /etc/hostname)"
echo "variables: $WORD $BRACES"
echo "groups: $(id -G | tr ' ' '\n' | sort -n | xargs)"
echo "nested bind: $(cat /keys/key)"
echo "writes to the image: $(touch /data/file 2>&1)"
echo "writes to /scratch: $(can touch /scratch/file)"
echo "writes to /dev/shm: $(can touch /dev/shm/file)"
echo "extra host: $(awk '/old-db/ { print $1 }' /etc/hosts)"
echo "names: $(get n1) $(get store) $(get named)"
echo "addresses of app: $(nslookup -type=a app. | grep -c ^Name)"
echo '{"antithesis_setup": {"status": "complete"}}' >>"${ANTITHESIS_OUTPUT_DIR:-/scratch}/sdk.jsonl"
