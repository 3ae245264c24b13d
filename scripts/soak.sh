#!/usr/bin/env bash
# A real broker, producer and consumer on a cluster under `raft-namesrv chaos`. No send may fail, no acknowledged message may
# be lost, no route may lack the broker, the history must pass, and the nodes' memory, disk and open files must stay bounded.
#   scripts/soak.sh [--seconds N] [--seed S] [--faults FAULTS] [--release 5.5.0|5.5.1|5.3.3] [--keep]
# --seconds  how long messages flow: 600 by default, at least 60
# --seed     of the faults and the workload (default: random)
# --faults   as for `raft-namesrv chaos` (default: mix). With pause,partition no node restarts, so a slow leak adds up
# --release  which RocketMQ is started
# --keep     leave the working folder, with the history, the report, the samples and all logs; a failure always does
# Needs JDK 25, Maven 3.10 and scripts/install-build-deps.sh interop. BIN names the server's binary (default: the release
# build). The last line is 'N passed, N failed'; the exit code is 1 if any failed.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

seconds=600 seed=$RANDOM faults=mix release=5.5.0 header=json nameserver=chaos keep=no
while [ $# -gt 0 ]; do
  case "$1" in
    --seconds) seconds=${2:?}; shift ;;
    --seed) seed=${2:?}; shift ;;
    --faults) faults=${2:?}; shift ;;
    --release) release=${2:?}; shift ;;
    --keep) keep=yes ;;
    -h | --help) usage; exit 0 ;;
    *) die "unknown argument $1; see --help" ;;
  esac
  shift
done
if ! [[ "$seconds" =~ ^[1-9][0-9]*$ ]] || [ "$seconds" -lt 60 ]; then die "--seconds is a number from 60"; fi

. "$repository/tests/interop/processes.sh"
. "$repository/tests/interop/checks.sh"
. "$repository/tests/interop/scenarios/rolling-restart.sh"

# The bounds for each node. The data directory has a reserve of 64 MiB, up to two log segments of 16 MiB, and up to four
# snapshots of 8 MiB: two that are kept, one that is written and one that is received.
memory_max=$((128 << 20))
directory_max=$((144 << 20))
log_max=$((1 << 20))
# A node that resumes after a long pause accepts all the connections that have queued up.
open_files_max=256
# With the default of 50,000 entries, a node would not purge its log for half an hour.
snapshot_entries=500
# The faults start before the broker does. This script ends them; their own limit only has to be later.
setup_seconds_max=600
sample_seconds=2

# --- the cluster

start_chaos() {
  spawn chaos env RAFT_NAMESRV_SNAPSHOT_ENTRIES=$snapshot_entries \
    "$BIN" chaos --seed "$seed" --faults "$faults" --seconds $((seconds + setup_seconds_max)) --out "$work/chaos"
  wait_until 90 chaos_has_booted_or_ended || true
  mapfile -t address < <(awk '$3 ~ /^http:/ { print $2 }' "$work/chaos.out")
  [ "${#address[@]}" -gt 0 ] || die "the cluster does not start: $(tail -n 5 "$work/chaos.out")"
  addresses=$(IFS=';' && echo "${address[*]}")
}

chaos_has_booted_or_ended() { grep -q '^Running for' "$work/chaos.out" || gone "${pids[chaos]}"; }

# It heals the faults, checks the history and stops its nodes.
stop_chaos() {
  local pid=${pids[chaos]:-}
  [ -n "$pid" ] || return 0
  chaos_status=0
  kill -s TERM "$pid" 2>/dev/null || true
  wait "$pid" || chaos_status=$?
  unset 'pids[chaos]'
}

history_passes() { [ "$chaos_status" = 0 ] || ! echo "raft-namesrv chaos exited with $chaos_status"; }

faults_so_far() { grep -c '^{"fault":' "$work/chaos/history.jsonl" || true; }

finish() {
  stop_chaos
  if [ "$checks_failed" -gt 0 ]; then keep=yes; fi
  cleanup >&2
}
trap finish EXIT

# --- resources

# A line per node that answers: second, node, memory, data directory, log, open files, purged index, process start.
sample() {
  local node
  for node in "${!address[@]}"; do
    { metrics "${address[node]}" 2>/dev/null || true; } | awk -v now="$SECONDS" -v node=$((node + 1)) '
      { value[$1] = $2 }
      END {
        count = split("process_resident_memory_bytes rocketmq_namesrv_data_directory_bytes rocketmq_namesrv_raft_log_bytes " \
          "process_open_fds rocketmq_namesrv_raft_purged_index process_start_time_seconds", names, " ")
        for (i = 1; i <= count; i++) {
          if (!(names[i] in value)) exit
          line = line " " value[names[i]]
        }
        print now, node line
      }'
  done
}

# metrics ADDRESS: a paused node accepts the connection, and never answers.
metrics() (
  exec 3<>"/dev/tcp/${1%:*}/$((${1##*:} + 200))"
  printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3
  timeout 1 cat <&3
)

# peak COLUMN [NODE]
peak() {
  awk -v column="$1" -v node="${2:-}" '
    (node == "" || $2 == node) && $column + 0 > peak { peak = $column + 0 }
    END { printf "%.0f\n", peak }' "$work/samples"
}

# check_bound NAME COLUMN BOUND UNIT DIVISOR
check_bound() {
  local highest
  highest=$(peak "$2")
  check "$1 stays within $(($3 / $5))$4 (peak: $(((highest + $5 - 1) / $5))$4)" is_within "$highest" "$3"
}

is_within() { [ "$1" -gt 0 ] && [ "$1" -le "$2" ]; }

every_node_purged() {
  local node
  for node in $(seq "${#address[@]}"); do
    [ "$(peak 7 "$node")" -gt 0 ] || ! echo "no sample of node $node shows a purged entry" || return 1
  done
}

# --- messages

has_route() { "$BIN" route Soak --addr "$1" --timeout-ms 2000; }

stop_traffic() { client traffic-stop >"$work/traffic.out"; }

binary
build_java
echo "Seed $seed, $seconds s of $faults. The working folder is $work."
start_chaos
start_client
start_broker broker-a 0 "$addresses"
await_broker broker-a-0
# A new client fails while the nodes that it asks are down, so the setup retries.
check 'the broker gets a topic' eventually 90 create_topic Soak
for one in "${address[@]}"; do check "  $one has its route" eventually 60 has_route "$one"; done
check 'messages flow' eventually 90 client traffic-start Soak
go_on

faults_before=$(faults_so_far)
spawn look-ups look_up_all_the_time Soak 0.5
deadline=$((SECONDS + seconds))
while [ "$SECONDS" -lt "$deadline" ] && ! gone "${pids[chaos]}"; do
  sample >>"$work/samples"
  sleep "$sample_seconds"
done
check "the cluster ran for $seconds s" [ "$SECONDS" -ge "$deadline" ]
injected=$(($(faults_so_far) - faults_before))
end look-ups
check 'no send failed, and no acknowledged message was lost' stop_traffic
sed 's/^/             /' "$work/traffic.out"
check "faults were injected meanwhile ($injected)" [ "$injected" -gt 0 ]
check 'no lookup lacked the topic or its broker' look_ups
{ look_ups || true; } | tail -n 1 | sed 's/^/             /'
check "every node purged its log ($(wc -l <"$work/samples") samples)" every_node_purged
check_bound 'resident memory' 3 "$memory_max" ' MiB' $((1 << 20))
check_bound 'the data directory' 4 "$directory_max" ' MiB' $((1 << 20))
check_bound 'the log' 5 "$log_max" ' KiB' $((1 << 10))
check_bound 'the number of open files' 6 "$open_files_max" '' 1
stop_chaos
sed '1,/the faults are over/d' "$work/chaos.out"
check 'the history passes' history_passes
summary
