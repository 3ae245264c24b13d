#!/usr/bin/env bash
# Runs the users' scripts with the shells and tools that their hosts may have.
#   tests/scripts/shells.sh [HOST... | --help]      without a host: all
# dash     dash, with this machine's tools
# bash     Bash as `sh`, without the variables that version 5 added
# busybox  BusyBox's shell and tools, and nothing else
# no-proc  dash, with a copy of the scripts that finds no /proc
# BIN names the server's binary (default: the release build). Needs scripts/install-build-deps.sh shells.
# The last line is 'N passed, N failed'; the exit code is 1 if any failed.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../scripts/lib/common.sh"

case "${1:-}" in -h | --help) usage; exit 0 ;; esac
[ $# -gt 0 ] || set -- dash bash busybox no-proc
binary
BIN=$(realpath "$BIN")
work=$(mktemp -d)

cleanup() {
  end_all TERM
  for directory in "$work"/*/*/data/cluster; do DIR=$directory "$repository/scripts/cluster.sh" stop; done
  rm -rf "$work"
}
trap cleanup EXIT

# Copies the scripts to an awkward path, and points them at the host's shell. Sets $clone and $as_user.
prepare_host() {
  local tools=$work/$1/bin path
  clone="$work/$1/it's a\\tb 目录"
  path=$tools:/usr/bin:/bin
  mkdir -p "$tools" "$clone/scripts"
  cp -R "$repository"/scripts/{cluster.sh,query.sh,chaos,lib} "$clone/scripts"
  sed -i "1s|^#!/bin/sh|#!$tools/sh|" "$clone"/scripts/{,chaos/}*.sh
  case $1 in
    dash) ln -s "$(command -v dash)" "$tools/sh" ;;
    bash) ln -s "$BASH" "$tools/sh" && sed -i '/^set -eu/a unset EPOCHREALTIME EPOCHSECONDS' "$clone"/scripts/{,chaos/}*.sh ;;
    busybox) busybox --install -s "$tools" && path=$tools ;;
    no-proc) ln -s "$(command -v dash)" "$tools/sh" && sed -i 's|/proc/|/no-proc/|g' "$clone"/scripts/{,lib/}*.sh ;;
    *) die "unknown host $1; see --help" ;;
  esac || die "cannot set up $1; run scripts/install-build-deps.sh shells"
  pick_ports ';'
  as_user=(env -i --default-signal -C "$clone" PATH="$path" CDPATH=. BIN="$BIN" BASE_PORT="$base_port")
}

cluster() { "${as_user[@]}" scripts/cluster.sh "$@"; }

none_listens() { ! port_open $((base_port + 200)) && ! port_open $((base_port + 201)) && ! port_open $((base_port + 202)); }

spares_a_stranger() {
  echo "${pids[play]}" >"$clone/data/cluster/1.pid"
  exits 2 'node 1 is not running' cluster kill 1 && ! gone "${pids[play]}"
}

# ends_early SIGNAL [-]: signals kill-leader.sh, or with '-' its process group.
ends_early() {
  spawn chaos setsid "${as_user[@]}" scripts/chaos/kill-leader.sh --seconds 600
  wait_until 60 grep ' s  kill-leader' "$work/chaos.out" && kill -s "$1" -- "${2:-}${pids[chaos]}"
  wait_until 120 gone "${pids[chaos]}" || kill -s KILL -- "-${pids[chaos]}"
  prints '^(pass|inconclusive): ' cat "$work/chaos.out" && prints '^[1-9][0-9]* passed, ' tail -n 1 "$work/chaos.out"
}

for host in "$@"; do
  prepare_host "$host"
  check "$host: cluster.sh starts three nodes" exits 0 '^ready: node 1, 2, 3$' cluster start
  spawn play "$BIN" play --addr "$addresses"
  check '  query.sh finds a topic' eventually 60 "${as_user[@]}" scripts/query.sh play-topic-0
  check '  the leader is killed' exits 0 'with SIGKILL$' cluster kill leader
  check '  and started, with its path printed as it is' exits 0 'started node .* a\\tb ' cluster start
  check '  a node is paused' exits 0 '^paused node 2' cluster pause 2
  check '  and resumed' exits 0 '^resumed node 2' cluster resume
  check '  a wrong number is refused' exits 2 'which node' cluster stop 4
  check '  chaos calls the script' prints 'faults: 1$' cluster chaos --yes --faults pause --rounds 1 --seed 1 --out attached
  check '    without a problem' exits 1 '' grep '^{"problem":' "$clone/attached/history.jsonl"
  check '  another node is paused' cluster pause 3
  check '  stop ends that one too' exits 0 '^stopped node 3' cluster stop
  check '  and leaves no node' none_listens
  check '  an old pid file hits no other process' spares_a_stranger
  end play
  check '  at Ctrl-C, a chaos script checks the history so far' ends_early INT -
  check '  and at SIGTERM' ends_early TERM
  check '  a wrong flag exits with 2' exits 2 'invalid value' "${as_user[@]}" scripts/chaos/kill-random.sh --rounds x
done
summary
