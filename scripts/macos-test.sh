#!/usr/bin/env bash
# Tests on Linux what can be known about macOS without a Mac (scripts/install-build-deps.sh dist macos dead-host).
#   scripts/macos-test.sh check    the workspace and its tests compile for macOS without a warning; nothing is linked
#   scripts/macos-test.sh rules    `dev`, `chaos` and the embedding tests run with one loopback address and 256 open files (as root)
# BIN names the binary for `dev` and `chaos` (default: the debug build). The last line is 'N passed, N failed'.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

# Cargo repeats the warnings of crates that it need not check again.
compiles_without_a_warning() {
  local output status=0
  output=$(PATH=$cache/dist/bin:$PATH cargo-zigbuild check --workspace --all-targets --test processes --locked --target aarch64-apple-darwin --color never 2>&1) || status=$?
  echo "$output"
  ! grep -A 8 '^warning' <<<"$output" && return "$status"
}

# dev_restarts_a_node FLAG...
dev_restarts_a_node() {
  local answers
  answers=$(printf '%s\n' 'kill 1' 'start 1' 'kill leader' | timeout 120 "$BIN" dev --json --temporary "$@") || return
  echo "$answers"
  [ "$(grep -c '"ok":true' <<<"$answers")" = 3 ]
}

# One round cannot exercise every rule, which makes a run inconclusive.
chaos_kills_a_leader() {
  local output status=0
  output=$(timeout 300 "$BIN" chaos --faults kill-leader --rounds 1 --seed "$1" --out "$work/$1" 2>&1) || status=$?
  echo "$output"
  [[ $status == [07] ]] && grep -q 'faults: 1$' <<<"$output" && ! grep '^{"problem":' "$work/$1/history.jsonl"
}

two_runs_of_chaos() {
  local status=0
  chaos_kills_a_leader 1 &
  chaos_kills_a_leader 2 || status=$?
  wait $! && return "$status"
}

case "$*" in
  -h | --help) usage; exit 0 ;;
  check)
    cd "$repository"
    check "the workspace compiles for macOS" compiles_without_a_warning
    ;;
  rules)
    test_binary
    if [ -z "${HAS_MACOS_RULES:-}" ]; then
      env -C "$repository" cargo test --workspace --locked --test in_process --no-run
      HAS_MACOS_RULES=yes exec unshare --net sh -ec \
        'ip link set lo up; ip address del 127.0.0.1/8 dev lo; ip address add 127.0.0.1/32 dev lo; ulimit -Sn 256; exec "$@"' sh "$0" rules
    fi
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    check "127.0.0.2 is not an address of this host" exits 3 'cannot listen' timeout 60 "$BIN" serve --listen 127.0.0.2:0 --data "$work/data"
    check "dev restarts a node" dev_restarts_a_node
    check "so it does on free ports" dev_restarts_a_node --port 0
    check "two runs of chaos kill their leaders side by side" two_runs_of_chaos
    check "the embedding tests pass on eight threads" tests_pass --test in_process embedding:: -- --test-threads 8
    ;;
  *) die "pass check or rules; see --help" ;;
esac
summary
