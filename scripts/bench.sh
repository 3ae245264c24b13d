#!/usr/bin/env bash
# Measures Java's nameserver, one node, three nodes and a bare server in one run, and writes a table and a plot.
#   scripts/bench.sh [--seconds N] [--out DIR] [--release VERSION] [--before BINARY] [PART...]        without a part: all
# lookups        8 brokers x 1,000 topics; 64 connections with 1 and with 16 requests each under way, and over TLS
# registrations  the same brokers over and over: unchanged, and with one topic changed
# large          8 brokers x 60,000 topics and 300 x 10,000, each at new processes: memory and look-ups
# events         with large tables: all brokers register at once, a topic list, brokers vanish, a restart, snapshots
# commits        durable writes at three nodes, beside one sync of the same disk (benches/commits.rs)
# --seconds of each measurement (8); --out, the folder for README.md, plot.svg and results.json (docs/benchmarks);
# --release of RocketMQ (5.5.0); --before, an earlier build to measure beside this one. Needs JDK 17, Maven and Python 3.
# BIN names the server's binary (default: the release build). Leave the machine alone meanwhile, and compare figures of
# one run only.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

seconds=8 out=$repository/docs/benchmarks release=5.5.0 before='' parts=()
while [ $# -gt 0 ]; do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --seconds) seconds=${2:?}; shift ;;
    --out) out=${2:?}; shift ;;
    --release) release=${2:?}; shift ;;
    --before) before=${2:?}; shift ;;
    lookups | registrations | large | events | commits) parts+=("$1") ;;
    *) die "unknown argument $1; see --help" ;;
  esac
  shift
done
[ ${#parts[@]} -gt 0 ] || parts=(lookups registrations large events commits)
ours=(one three)
if [ -n "$before" ]; then
  [ -x "$before" ] || die "--before $before is no executable file"
  ours=(one_before one three_before three)
fi
binary
work=$(mktemp -d)
trap 'end_all KILL; rm -rf "$work"' EXIT
# `cargo bench` builds the binary again, with the features of tests, and puts it in the same place.
cp "$BIN" "$work/raft-namesrv"
BIN=$work/raft-namesrv
mvn -q -B -f "$repository/tests/interop/pom.xml" "-Drocketmq.version=$release" \
  dependency:build-classpath "-Dmdep.outputFile=$work/classpath" >&2 || die "Maven cannot fetch RocketMQ $release"

# built NAME: the program of benches/NAME.rs.
built() {
  (cd "$repository" && cargo bench --locked --no-run --bench "$1" --message-format json) \
    | sed -n "s|.*\"executable\":\"\([^\"]*/$1-[^\"]*\)\".*|\1|p"
}

start_java() {
  printf '%s\n' "listenPort=$base_port" "rocketmqHome=$work/data" "kvConfigPath=$work/data/kv.json" >"$work/namesrv.conf"
  spawn java java "-Duser.home=$work/data" "-Drmq.logback.configurationFile=$repository/tests/interop/logback.xml" \
    -cp "$(cat "$work/classpath")" org.apache.rocketmq.namesrv.NamesrvStartup -c "$work/namesrv.conf"
}

start_one() { spawn one "${1:-$BIN}" serve --listen "$addresses" --data "$work/data/one"; }

start_three() {
  local node members=1=127.0.0.1:$((base_port + 100)),2=127.0.0.1:$((base_port + 101)),3=127.0.0.1:$((base_port + 102))
  for node in 1 2 3; do
    spawn "node$node" "${1:-$BIN}" serve --listen "127.0.0.1:$((base_port + node - 1))" --node-id "$node" \
      --members "$members" --data "$work/data/$node"
  done
}

start_one_before() { start_one "$before"; }
start_three_before() { start_three "$before"; }

# The bare server copies its one answer from a node: a route of `bare_brokers` brokers (8).
start_bare() {
  local program address node=${addresses%%,*} copies=$addresses brokers=${bare_brokers:-8}
  program=$(built bare)
  addresses=$node start_one
  wait_until 60 port_open "$base_port"
  spawn brokers "$BIN" bench lookups --addr "$node" --brokers "$brokers" --topics 10 --rate 100 --seconds 600
  wait_until 60 all_registered "$node" "$brokers" || die "the brokers do not register: $(cat "$work/brokers.out")"
  pick_ports ,
  [[ $copies == *,* ]] || addresses=${addresses%%,*}
  for address in ${addresses//,/ }; do
    spawn "bare${address#*:}" "$program" "$address" "$node" bench-topic-00000
    wait_until 60 port_open "${address#*:}"
  done
  end brokers
  end one
}
start_three_bare() { start_bare; }
all_registered() { "$BIN" route bench-topic-00000 --addr "$1" | grep -o 'bench-[0-9][0-9]*' | sort -u | wc -l | grep -qx "$2"; }

# start SERVER: it runs alone, on an empty directory. Both kinds of nameserver log warnings only.
start() {
  local address
  end_all KILL
  rm -rf "$work/data" && mkdir "$work/data"
  pick_ports ,
  [[ $1 == three* ]] || addresses=${addresses%%,*}
  RAFT_NAMESRV_LOG=warn "start_$1"
  for address in ${addresses//,/ }; do
    wait_until 60 port_open "${address#*:}" || die "$1 does not start: $(tail -n 3 "$work"/*.out)"
  done
}

bench() { "$BIN" bench "$@" --addr "$addresses" --seconds "$seconds" --timeout-ms 60000 --json; }

# measure SERVER TITLE ARGUMENT...
measure() {
  local server=$1 title=$2 processes=${pids[*]} more=() report
  shift 2
  echo "$title: $server" >&2
  [ "$server $1" != "bare lookups" ] || more=(--brokers 0)
  # The JVM compiles what runs often.
  [ "$server" != java ] || seconds=$((3 * seconds)) bench "$@" >/dev/null
  report=$(bench "$@" "${more[@]}" --pid "${processes// /,}" | tr -d '\n')
  echo "{\"title\": \"$title\", \"command\": \"bench $*\", \"server\": \"$server\", \"report\": $report}" >>"$work/results"
}

lookups() {
  for server in java "${ours[@]}" bare; do
    start "$server"
    measure "$server" 'Look-ups, one at a time' lookups
    measure "$server" 'Look-ups, 16 at a time' lookups --depth 16
    [ "$server" = bare ] || measure "$server" 'The same over TLS' lookups --depth 16 --tls --insecure-skip-tls-verify
  done
}

registrations() {
  for server in java "${ours[@]}" bare three_bare; do
    start "$server"
    measure "$server" 'Unchanged registrations' registrations
    [[ $server == *bare ]] || measure "$server" 'Registrations that change one topic' registrations --change
  done
}

large() {
  for server in java "${ours[@]}"; do
    start "$server"
    measure "$server" 'Look-ups, 8 brokers × 60,000 topics' lookups --topics 60000
    start "$server"
    measure "$server" 'Look-ups, 300 brokers × 10,000 topics' lookups --brokers 300 --topics 10000
  done
  bare_brokers=300 start bare
  measure bare 'Look-ups, 300 brokers × 10,000 topics' lookups
}

events() {
  local scenario processes figures
  for server in java ${before:+three_before} three; do
    for scenario in burst list vanish restart; do
      # Java keeps no routes on disk.
      [ "$server $scenario" != "java restart" ] || continue
      echo "$scenario: $server" >&2
      start "$server"
      processes=${pids[java]:-${pids[node1]},${pids[node2]},${pids[node3]}}
      figures=$(python3 "$repository/scripts/lib/bench_large.py" "$scenario" "$BIN" "$addresses" "$processes")
      echo "{\"server\": \"$server\", \"figures\": $figures}" >>"$work/results"
    done
  done
}

commits() {
  local program report
  end_all KILL
  program=$(built commits)
  report=$("$program")
  echo "{\"commits\": $report}" >>"$work/results"
}

for part in "${parts[@]}"; do "$part"; done
mkdir -p "$out"
python3 -B "$repository/scripts/lib/bench_report.py" "$work/results" "$out" "$release" "$seconds"
cat "$out/README.md"
