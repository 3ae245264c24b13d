#!/usr/bin/env bash
# Measures one and three nodes next to Java's nameserver, etcd and a bare server, and writes a page of tables and a plot.
#   scripts/bench.sh [--seconds N] [--runs N] [--out DIR] [--release VERSION] [--before BINARY] [PART...]
#   scripts/bench.sh --report [--out DIR]        rewrites the page's tables from DIR/results.json, without measuring
# Parts (default: all):
#   steady         what a running fleet sends: 90 brokers, 10,000 topics and 1,500 clients, and ten times that
#   fleet          300 brokers and 100,000 topics, each on its own 30 brokers: registration, lookups, memory, events
#   tenfold        one node with ten times that fleet
#   clients        the cost of a client and of a learner
#   controller     1,000 brokers in controller mode: heartbeats and polls; a master that dies with the leader
#   lookups        8 brokers x 1,000 topics; 64 connections with 1 and 16 requests in flight each, and over TLS
#   registrations  the same brokers register repeatedly: unchanged, and with one topic changed
#   large          8 brokers x 60,000 topics and 300 x 10,000: registration, lookups, memory, mass removal
#   events         with large tables: a topic list, a restart, snapshots
#   waits          the slowest lookup while a server on one core does other work; needs openssl and taskset
#   overload       handshakes, code 106 and registrations while lookups saturate one core; needs the same
#   commits        durable writes at three nodes, and one sync of the same disk (benches/commits.rs)
#   views          lookups under an address view and in zone mode, next to plain ones
#   reports        the reports and bulk commands, at two sizes, on a healthy and on a degraded fleet
#   outage         how long writes stop when the leader is killed or silent, next to etcd
#   idle           memory, CPU and disk of an empty cluster, next to etcd
# Options:
#   --seconds  duration of each measurement (8)
#   --runs     repetitions of each part (5); the page shows median, minimum and maximum
#   --out      directory for README.md, plot.svg and results.json (docs/benchmarks), rewritten after each part;
#              results of other parts are kept, with the date and processor of their run
#   --release  RocketMQ version (5.5.1)
#   --before   another build to measure; the comparison is printed and not saved
# BIN names the server's binary (default: the release build). BARE_BIN and COMMITS_BIN name builds of
# benches/bare.rs and benches/commits.rs (default: `cargo bench` builds them).
# Needs JDK 25, Maven 3.10 and Python 3.15, and for outage and idle an etcd, which ETCD may name. Keep the machine otherwise idle.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

seconds=8 runs=5 out=$repository/docs/benchmarks release=5.5.1 before='' report_only='' parts=()
while [ $# -gt 0 ]; do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --seconds) seconds=${2:?}; shift ;;
    --runs) runs=${2:?}; shift ;;
    --report) report_only=yes ;;
    --out) out=${2:?}; shift ;;
    --release) release=${2:?}; shift ;;
    --before) before=${2:?}; shift ;;
    steady | fleet | tenfold | clients | controller | lookups | registrations | large | events | waits | overload | commits | views | reports | outage | idle) parts+=("$1") ;;
    *) die "unknown argument $1; see --help" ;;
  esac
  shift
done
report() { python3 -B "$repository/benches/scenarios/bench_report.py" "$@"; }
if [ -n "$report_only" ]; then
  [ -f "$out/results.json" ] || die "$out/results.json does not exist; run without --report first"
  report page "$out"
  exit
fi
[[ $runs =~ ^[1-9][0-9]*$ ]] || die "--runs $runs is not a positive integer"
[[ $seconds =~ ^[1-9][0-9]*$ ]] || die "--seconds $seconds is not a positive integer"
# Java is warm once it has stopped improving for this long.
warmup_seconds=12
java_heap_gib=4
[ ${#parts[@]} -gt 0 ] || parts=(steady fleet tenfold clients controller lookups registrations large events waits overload commits views reports outage idle)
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

# Build before the first measurement, and only what the chosen parts need.
for part in "${parts[@]}"; do
  case $part in
    fleet | lookups | registrations | large) BARE_BIN=${BARE_BIN:-$(built bare)} ;;
    commits) COMMITS_BIN=${COMMITS_BIN:-$(built commits)} ;;
    outage | idle) ETCD=$(command -v "${ETCD:-etcd}") || die "$part needs etcd; install etcd-server, or set ETCD" ;;
  esac
done

# What a part adds to the command of a server, ours or Java's. Only a single server has a launcher.
launcher=() properties=()

# With the heap and collector of RocketMQ's runserver.sh.
start_java() {
  local address port options=("-Xms${java_heap_gib}g" "-Xmx${java_heap_gib}g" -XX:MetaspaceSize=128m -XX:MaxMetaspaceSize=320m
    -XX:+UseG1GC -XX:G1HeapRegionSize=16m -XX:G1ReservePercent=25 -XX:InitiatingHeapOccupancyPercent=30 -XX:SoftRefLRUPolicyMSPerMB=0)
  for address in ${addresses//,/ }; do
    port=${address#*:}
    # The simulated brokers send no heartbeats, and a warm-up can outlast Java's patience with idle connections.
    printf '%s\n' "listenPort=$port" "rocketmqHome=$work/data" "kvConfigPath=$work/data/$port.json" \
      serverChannelMaxIdleTimeSeconds=3600 >"$work/$port.conf"
    spawn "java$port" "${launcher[@]}" java "${options[@]}" "${properties[@]}" "-Duser.home=$work/data" \
      "-Drmq.logback.configurationFile=$repository/tests/interop/logback.xml" \
      -cp "$(cat "$work/classpath")" org.apache.rocketmq.namesrv.NamesrvStartup -c "$work/$port.conf"
  done
}
start_three_java() { start_java; }

start_one() {
  spawn one "${launcher[@]}" "${1:-$BIN}" serve --listen "$addresses" --data "$work/data/one" -DhttpTrustLoopback=true "${properties[@]}"
}

start_three() {
  local node members=1=127.0.0.1:$((base_port + 100)),2=127.0.0.1:$((base_port + 101)),3=127.0.0.1:$((base_port + 102))
  for node in 1 2 3; do
    spawn "node$node" "${1:-$BIN}" serve --listen "127.0.0.1:$((base_port + node - 1))" --node-id "$node" \
      --members "$members" --data "$work/data/$node" -DhttpTrustLoopback=true "${properties[@]}" "${@:2}"
  done
}

# Like the tuned etcd, these nodes campaign after 250 ms of silence at the earliest.
start_three_tuned() {
  start_three "$BIN" -DheartbeatIntervalMillis=50 -DelectionTimeoutMinMillis=100 -DelectionTimeoutMaxMillis=150
}

start_three_temporary() { spawn dev env "TMPDIR=$work/data" "$BIN" dev --temporary --port "$base_port"; }

start_etcd() {
  local node client peer url=http://127.0.0.1
  for node in 0 1 2; do
    client=$url:$((base_port + node)) peer=$url:$((base_port + 100 + node))
    spawn "etcd$node" "$ETCD" --name "$node" --data-dir "$work/data/$node" --election-timeout "$1" --heartbeat-interval "$2" \
      --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer" \
      --initial-cluster "0=$url:$((base_port + 100)),1=$url:$((base_port + 101)),2=$url:$((base_port + 102))"
  done
}
start_three_etcd() { start_etcd 1000 100; }
start_three_etcd_tuned() { start_etcd 250 50; }

start_one_before() { start_one "$before"; }
start_three_before() { start_three "$before"; }

# The bare server copies its one answer from a node: a route of `bare_brokers` brokers (8).
start_bare() {
  local address node=${addresses%%,*} copies=$addresses brokers=${bare_brokers:-8}
  addresses=$node start_one
  wait_until 60 port_open "$base_port"
  spawn brokers "$BIN" bench lookups --addr "$node" --brokers "$brokers" --topics 10 --rate 100 --seconds 600
  wait_until 60 all_registered "$node" "$brokers" || die "the brokers do not register: $(cat "$work/brokers.out")"
  pick_ports ,
  [[ $copies == *,* ]] || addresses=${addresses%%,*}
  for address in ${addresses//,/ }; do
    spawn "bare${address#*:}" "$BARE_BIN" "$address" "$node" bench-topic-00000
    wait_until 60 port_open "${address#*:}"
  done
  end brokers KILL
  end one KILL
}
start_three_bare() { start_bare; }
all_registered() { "$BIN" route bench-topic-00000 --addr "$1" --no-discover | grep -o 'bench-[0-9][0-9]*' | sort -u | wc -l | grep -qx "$2"; }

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

# record SERVER WORKLOAD KEY JSON: one line of the results.
record() { echo "{\"run\": $run, \"server\": \"$1\", \"workload\": \"$2\", \"$3\": ${4//$'\n'/}}" >>"$work/results"; }

# helper SERVER SCRIPT ARGUMENT: runs benches/scenarios/bench_SCRIPT.py against the running processes.
helper() {
  local warmup=0 processes
  [[ $1 != *java ]] || warmup=$warmup_seconds
  # In the order of the addresses.
  processes=$(for process in "${!pids[@]}"; do echo "$process ${pids[$process]}"; done | sort | cut -d' ' -f2 | paste -sd,)
  python3 -B "$repository/benches/scenarios/bench_$2.py" "$3" "$BIN" "$addresses" "$processes" "$seconds" "$warmup"
}

# measure SERVER WORKLOAD ARGUMENT...: runs `raft-namesrv bench ARGUMENT...`.
measure() {
  local server=$1 workload=$2 flags=${*:3} report
  echo "run $run, $workload: $server" >&2
  [ "$server $3" != "bare lookups" ] || flags+=' --brokers 0'
  report=$(helper "$server" load "$flags")
  record "$server" "$workload" report "$report"
}

# scenario SERVER SCRIPT NAME: runs one scenario of benches/scenarios/bench_SCRIPT.py against new processes.
scenario() {
  local server=$1 name=$3 figures
  echo "run $run, $name: $server" >&2
  start "$server"
  figures=$(helper "$@")
  record "$server" "$name" figures "$figures"
}

steady() {
  # This leaves the nodes enough open files to probe all brokers.
  local name properties=(-DconnectionsMax=10000)
  for name in steady steady_tenfold; do
    for server in three_java ${before:+three_before} three; do scenario "$server" steady "$name"; done
  done
}

fleet() {
  for server in java three_java "${ours[@]}"; do
    scenario "$server" fleet fleet
  done
  bare_brokers=30 start bare
  measure bare fleet lookups --topics 100000 --spread 30
  for server in ${before:+three_before} three three_tuned; do scenario "$server" fleet fleet_burst; done
}

tenfold() { for server in ${before:+one_before} one; do scenario "$server" fleet tenfold; done; }

views() { for server in ${before:+one_before} one; do scenario "$server" views views; done; }

# The commands are part of what is measured, so the other build runs its own.
reports() {
  local name
  for name in reports reports_degraded reports_tenfold reports_tenfold_degraded; do
    [ -z "$before" ] || BIN=$before scenario one_before reports "$name"
    scenario one reports "$name"
  done
}

outage() {
  for server in three_etcd three_etcd_tuned ${before:+three_before} three three_tuned; do
    scenario "$server" cluster outage
    scenario "$server" cluster silence
  done
}

idle() { for server in three_etcd ${before:+three_before} three three_temporary; do scenario "$server" cluster idle; done; }

clients() { scenario three clients clients; }

controller() {
  scenario three controller controller
  for server in ${before:+three_before} three; do scenario "$server" cluster master_and_leader; done
}

lookups() {
  for server in java "${ours[@]}" bare; do
    start "$server"
    measure "$server" lookups lookups
    measure "$server" pipelined lookups --depth 16
    [ "$server" = bare ] || measure "$server" tls lookups --depth 16 --tls --insecure-skip-tls-verify
  done
}

registrations() {
  for server in java three_java "${ours[@]}" bare three_bare; do
    start "$server"
    measure "$server" unchanged registrations
    [[ $server == *bare ]] || measure "$server" changed registrations --change
  done
}

large() {
  for server in java ${before:+three_before} three; do
    scenario "$server" large burst
    scenario "$server" large vanish
  done
  bare_brokers=300 start bare
  measure bare vanish lookups
}

events() {
  for server in java ${before:+three_before} three; do
    scenario "$server" large list
    # Java keeps no routes on disk.
    [ "$server" = java ] || scenario "$server" large restart
  done
}

# on_one_core SCENARIO
on_one_core() {
  local launcher properties=(-Dtls.test.mode.enable=false "-Dtls.server.certPath=$work/cert.pem" "-Dtls.server.keyPath=$work/key.pem"
    -DmassEvictionGuard=false)
  launcher=(taskset -c "$(python3 -c 'import os; print(max(os.sched_getaffinity(0)))')")
  openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=localhost -keyout "$work/key.pem" -out "$work/cert.pem" 2>"$work/openssl.out" \
    || die "openssl makes no certificate: $(cat "$work/openssl.out")"
  for server in java ${before:+one_before} one; do scenario "$server" "$1" "$1"; done
}
waits() { on_one_core waits; }
overload() { on_one_core overload; }

commits() {
  local figures
  end_all KILL
  figures=$("$COMMITS_BIN")
  record three commits figures "$figures"
}

report method "$BIN" "$release" "$java_heap_gib GiB" "$seconds" "$warmup_seconds" "$work" >"$work/results"
mkdir -p "$out"
for run in $(seq "$runs"); do
  for part in "${parts[@]}"; do
    began=$SECONDS
    "$part"
    report save "$work/results" "$out"
    echo "run $run of $runs: $part took $((SECONDS - began)) s" >&2
  done
done
cat "$out/README.md"
[ -z "$before" ] || report compare "$work/results"
