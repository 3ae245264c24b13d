#!/usr/bin/env bash
# Three unmodified brokers in controller mode around three nodes, with a producer under load: mqadmin's controller
# commands, kill -9 of the master, its return, and a planned switchover. One broker is 5.1.3, the oldest supported.
#   scripts/failover-test.sh [--release 5.5.0|5.5.1|5.3.3] [--header json|rocketmq] [--secure] [--keep]
#                            [--rounds N | --import | --fixed | --plain | --proxy | --timings N [--java]]
#                            [--mix MINUTES [--replicas 2|3] [--profile recommended|defaults] [--seed N]]
# --release  which RocketMQ is started
# --header   the header serialization that brokers and Java clients use
# --secure   TLS and signed requests; without the 5.1.3 broker, which cannot sign
# --rounds   instead: N failovers while nodes are killed and restarted; every fourth master hangs instead of dying.
#            Each is followed by a switchover under load, during which a broker pauses
# --import   instead: docs/runbooks/move-controller.md, from a stand-alone Java controller
# --fixed    instead: default clients behind deploy/haproxy, through faults and the restart in docs/broker-maintenance.md
# --plain    instead: that restart for two plain groups
# --proxy    instead: the Proxy and a gRPC client, with a killed leader, a drain and a failover (as root)
# --timings  instead: N rounds of the faults in FAULTS (kill hang switchover kill-with-leader), timed at the clients
# --java     with Java's nameservers and controllers
# --mix      instead: random faults of brokers, nodes, a proxy and the network, and switchovers (as root). A seed repeats the
#            choice of faults, but not their exact timing
# --profile  the brokers' settings for replication and flushing in the mix: the manual's, or RocketMQ's defaults
# --keep     leave the working folder, with all logs
# Needs JDK 25, Maven 3.10 and scripts/install-build-deps.sh interop. BIN names the server's binary (default: the release
# build). The last line is 'N passed, N failed'; the exit code is 1 if any failed, or an acknowledged message was lost.
# --mix allows the losses that were reported, or that the manual lists; with the defaults, only those beyond a winner's log.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

release=5.5.0 header=json nameserver=ours keep=no secure=no scenario=failover replica_count=2 profile=recommended seed=$RANDOM arguments=("$@")
while [ $# -gt 0 ]; do
  case "$1" in
    --release) release=${2:?}; shift ;;
    --header) header=${2:?}; shift ;;
    --secure) secure=yes ;;
    --rounds) scenario=rounds rounds=${2:?}; shift ;;
    --import) scenario=import ;;
    --fixed) scenario=fixed_address ;;
    --plain) scenario=rolling_plain ;;
    --proxy) scenario=proxy ;;
    --timings) scenario=timings rounds=${2:?}; shift ;;
    --mix) scenario=mix minutes=${2:?}; shift ;;
    --replicas) replica_count=${2:?}; shift ;;
    --profile) profile=${2:?}; shift ;;
    --seed) seed=${2:?}; shift ;;
    --java) nameserver=java ;;
    --keep) keep=yes ;;
    -h | --help) usage; exit 0 ;;
    *) die "unknown argument $1; see --help" ;;
  esac
  shift
done
[[ "$header" =~ ^(json|rocketmq)$ ]] || die "--header is json or rocketmq"
[[ "${rounds:-1}" =~ ^[1-9][0-9]*$ ]] || die "--rounds and --timings need a positive number"
[[ "${minutes:-1} $replica_count $seed" =~ ^[1-9][0-9]*\ [23]\ [0-9]+$ ]] || die "--mix and --seed need a number, and --replicas is 2 or 3"
[[ "$profile" =~ ^(recommended|defaults)$ ]] || die "--profile is recommended or defaults"
[[ "$profile $scenario" =~ ^recommended|mix ]] || die "--profile needs --mix"
[ "$scenario $header" != 'mix rocketmq' ] || die "--mix needs --header json"
[[ "$secure $scenario" =~ ^no|failover|rounds ]] || die "--secure can be combined only with --rounds"
[[ "$nameserver $scenario" =~ ^ours|timings ]] || die "--java needs --timings"

. "$repository/tests/interop/processes.sh"
. "$repository/tests/interop/checks.sh"
. "$repository/tests/interop/scenarios/secure.sh"
. "$repository/tests/failover/group.sh"
. "$repository/tests/failover/commands.sh"
. "$repository/tests/failover/rounds.sh"
. "$repository/tests/failover/import.sh"
. "$repository/tests/failover/pulses.sh"
. "$repository/tests/failover/fixed-address.sh"
. "$repository/tests/failover/rolling.sh"
. "$repository/tests/failover/timings.sh"
. "$repository/tests/failover/proxy.sh"
. "$repository/tests/failover/faults.sh"
. "$repository/tests/failover/mix.sh"
. "$repository/tests/failover/defaults.sh"

has_ledger=yes
[[ "$scenario" =~ failover|rounds|import ]] || has_ledger=no oldest_replica=

binary
if [[ "$scenario" =~ proxy|mix ]]; then
  [ "${ISOLATED_PID:-}" = $$ ] || restart_without_network "${arguments[@]}"
  compile_java "$INTEROP_JARS"
else
  build_java
fi
# The runbook switches the controller on in a running cluster.
[ "$scenario" = import ] || export RAFT_NAMESRV_ENABLE_CONTROLLER_IN_NAMESRV=true
if [ "$secure" = yes ]; then
  start_secured_nodes
else
  [ -z "$oldest_replica" ] || fetch_jars "$oldest_release"
  start_nameservers
fi
# The ledger of a long run has half a million messages.
[ "$scenario" != mix ] || java_options+=(-Xmx512m)
start_client
"check_$scenario"
[ "$has_ledger" = yes ] || { summary; exit; }
check 'no epoch ever decreased' epochs_never_decreased
[ "$secure" = no ] || check 'no request was refused' prints '^1$' count_lines refusals
echo "in total: $acknowledged acknowledged, $lost lost"
summary
