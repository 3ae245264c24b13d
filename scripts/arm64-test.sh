#!/usr/bin/env bash
# Builds the binary for Linux on arm64, and tests it under qemu on an x86-64 host (scripts/install-build-deps.sh arm64).
#   scripts/arm64-test.sh [--binary FILE]
# It answers the recordings of Java, runs in a cluster with x86-64 nodes, and exchanges data directories and backups with them.
# --binary  test this arm64 binary, such as the tarball's, instead of a debug build
# BIN names the x86-64 binary (default: the debug build). The last line is 'N passed, N failed'.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

case "$# ${1:-}" in
  '1 -h' | '1 --help') usage; exit 0 ;;
  '2 --binary') ARM64_BINARY=$(realpath -e "$2") ;;
  '0 ') ARM64_BINARY= ;;
  *) die "unknown arguments: $*; see --help" ;;
esac
command -v qemu-aarch64-static >/dev/null || die "qemu is missing; run scripts/install-build-deps.sh arm64"
test_binary
cd "$repository"
if [ -z "$ARM64_BINARY" ]; then
  CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc cargo build --locked --target aarch64-unknown-linux-gnu
  ARM64_BINARY=$(realpath "${CARGO_TARGET_DIR:-target}/aarch64-unknown-linux-gnu/debug/raft-namesrv")
fi
export ARM64_BINARY
. tests/environments/test-cluster.sh

# $work/KIND runs the binary of that kind. With a wrapper, the kernel needs no setup for qemu.
ln -s "$BIN" "$work/x86-64"
cat >"$work/arm64" <<'WRAPPER'
#!/bin/sh
exec qemu-aarch64-static -L /usr/aarch64-linux-gnu "$ARM64_BINARY" "$@"
WRAPPER
chmod +x "$work/arm64"
# Emulation is slow. Frequent snapshots put sled's files into the test.
export NODE_ARGS='-DelectionTimeoutMinMillis=3000 -DelectionTimeoutMaxMillis=4000 -DsnapshotEntries=5'

ask() { "$BIN" "$@" --addr "$addresses" --timeout-ms 20000; }

# start_as KIND NODE
start_as() { BIN=$work/$1 nodes start "$2" && ask status --wait 60s; }

is_leader() { [ "$(nodes leader)" = "$1" ]; }

# leads KIND NODE: that node commits a KV entry, and the changes of brokers that the same kind simulates.
leads() {
  ask transfer --to "$2" && is_leader "$2" && ask kv put leaders "$1" "节点 $2" \
    && BIN=$work/$1 ask play --first 10 --brokers 2 --topics 20 --change-every-ms 500 --seconds 4 --check && is_leader "$2"
}

hashes_agree() {
  ask status --hash --json | jq --exit-status '[.nodes[].status | {stateHash, snapshotIndex, brokers: .counts.brokers}] | debug
    | length == 3 and all(.stateHash and .snapshotIndex and .brokers >= 4) and (map(.stateHash) | unique | length == 1)'
}

# both_read COMMAND...: both kinds get the same state hash from the files.
both_read() {
  local arm intel
  arm=$("$work/arm64" "$@" --json | jq --exit-status .stateHash) && intel=$("$work/x86-64" "$@" --json | jq --exit-status .stateHash) \
    && echo "$arm, $intel" && [ "$arm" = "$intel" ]
}

# restores KIND BACKUP: a single node of that kind serves the backup's entries.
restores() {
  nodes stop && rm -rf "$work/nodes/1" \
    && "$work/$1" restore "$2" --data "$work/nodes/1" --member "1=127.0.0.1:$((base_port + 100))" \
    && NODES=1 BIN=$work/$1 nodes start && prints '^节点 1$' ask kv get leaders arm64 && prints '^节点 2$' ask kv get leaders x86-64
}

check "the binary runs under qemu" exits 0 '^raft-namesrv ' "$work/arm64" --version
go_on
pick_ports ,
BIN=$work/arm64 spawn first nodes start 1
spawn second nodes start 2
check "an arm64 node and two x86-64 nodes form a cluster" nodes start 3
check "it is healthy" ask status --wait 60s
go_on
spawn brokers "$BIN" play --addr "$addresses" --timeout-ms 20000

declare -A node_of=([arm64]=1 [x86-64]=2) other=([arm64]=x86-64 [x86-64]=arm64)
for kind in arm64 x86-64; do
  check "$kind leads" leads "$kind" "${node_of[$kind]}"
  check "the state hashes agree" eventually 60 hashes_agree
done
for kind in arm64 x86-64; do
  node=${node_of[$kind]}
  # With --stale, this node encodes the backup, whoever leads.
  check "$kind writes a backup" "$work/$kind" backup "$work/$kind.backup" --stale --http "127.0.0.1:$((base_port + 199 + node))" --timeout-ms 20000
  check "both kinds read the same from it" both_read backup show "$work/$kind.backup"
  nodes stop "$node" >/dev/null
  check "both kinds read the same from the data directory of $kind" both_read verify "$work/nodes/$node"
  check "${other[$kind]} starts on that directory" start_as "${other[$kind]}" "$node"
  check "the state hashes agree" eventually 60 hashes_agree
done
end brokers
for kind in arm64 x86-64; do
  check "${other[$kind]} restores the backup of $kind" restores "${other[$kind]}" "$work/$kind.backup"
done
nodes stop >/dev/null
BIN=$work/arm64 RECORDINGS_ONE_NODE=1 check "it answers as Java does in the recordings" tests_pass --test smoke recordings:: -- --test-threads 2
summary
