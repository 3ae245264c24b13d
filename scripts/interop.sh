#!/usr/bin/env bash
# The real RocketMQ around three nodes: brokers (master and slave), Java and Go clients and mqadmin, all unmodified; a
# slave acts for a master that is killed; the leader is killed while messages flow, and hangs; two of three nodes die;
# all nodes are restarted; a broker of 4.9.7 comes and goes.
#   scripts/interop.sh [--release 5.5.0|5.5.1|5.3.3] [--header json|rocketmq] [--nameserver ours|java] [--keep]
#                      [--acting-master | --address-server | --cluster-test | --secure | --securing | --operations | --page | --frozen ROUNDS [--pauses 15,60]]
# --release     which RocketMQ is started
# --header      the header serialization that brokers and Java clients use
# --nameserver  java: three of Java's own nameservers, to see that the checks are right
# --acting-master  only what is checked of slaves that act for their master
# --address-server  instead: a broker and clients that know only /rocketmq/nsaddr, while a node is replaced
# --cluster-test  instead: clients that know only these nodes use a broker that knows only a Java nameserver
# --secure      instead: Java with TLS and Go without, all signing, while the certificate is replaced; forged requests
# --securing    instead: a running cluster gets users, enforces them and rotates their secrets, while messages flow
# --operations  instead: a drain under a running producer, and address views for a client behind forwarded ports; needs root
# --page        instead: the web page while a broker pauses and dies; needs what scripts/page-test.sh needs
# --frozen      instead: masters pause under clients of these nameservers and of Java's; prints what that costs each side
# --pauses      the lengths of those pauses, in seconds; each is repeated ROUNDS times
# --keep        leave the working folder, with all logs
# Needs JDK 25, Maven 3.10, Go 1.27 and scripts/install-build-deps.sh interop. BIN names the server's binary (default: the
# release build). The last line is 'N passed, N failed'; the exit code is 1 if any failed.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

release=5.5.0
header=json
nameserver=ours
keep=no
parts=all
rounds=1
pauses=15,60
arguments=("$@")
while [ $# -gt 0 ]; do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --release) release=${2:?}; shift ;;
    --header) header=${2:?}; shift ;;
    --nameserver) nameserver=${2:?}; shift ;;
    --acting-master) parts="acting master" ;;
    --address-server) parts="address server" ;;
    --cluster-test) parts="cluster test" ;;
    --secure) parts=secure ;;
    --securing) parts=securing ;;
    --operations) parts=operations ;;
    --page) parts=page ;;
    --frozen) parts=frozen rounds=${2:?}; shift ;;
    --pauses) pauses=${2:?}; shift ;;
    --keep) keep=yes ;;
    *) die "unknown argument $1; see --help" ;;
  esac
  shift
done
[[ "$nameserver" =~ ^(ours|java)$ ]] || die "--nameserver is ours or java"
[[ "$rounds" =~ ^[1-9][0-9]*$ ]] || die "--frozen takes a number of rounds"
[[ "$pauses" =~ ^[1-8][0-9](,[1-8][0-9])*$ ]] || die "--pauses takes numbers of seconds from 10 to 89, such as 15,60"
[[ "$header" =~ ^(json|rocketmq)$ ]] || die "--header is json or rocketmq"

. "$repository/tests/interop/processes.sh"
. "$repository/tests/interop/checks.sh"
. "$repository/tests/interop/scenarios/rolling-restart.sh"
. "$repository/tests/interop/scenarios/acting-master.sh"
. "$repository/tests/interop/scenarios/broker-4.sh"
. "$repository/tests/interop/scenarios/address-server.sh"
. "$repository/tests/interop/scenarios/cluster-test.sh"
. "$repository/tests/interop/scenarios/secure.sh"
. "$repository/tests/interop/scenarios/securing.sh"
. "$repository/tests/interop/scenarios/operations.sh"
. "$repository/tests/interop/scenarios/drain.sh"
. "$repository/tests/interop/scenarios/views.sh"
. "$repository/tests/interop/scenarios/frozen.sh"
. "$repository/tests/interop/scenarios/page.sh"

if [ "$parts" = operations ]; then
  check_operations "${arguments[@]}"
  summary
  exit
fi
build
if [ "$parts" = secure ]; then
  check_secure
  summary
  exit
fi
if [ "$parts" = securing ]; then
  check_securing
  summary
  exit
fi
if [ "$parts" = "cluster test" ]; then
  check_cluster_test
  summary
  exit
fi
start_nameservers
if [ "$parts" = "address server" ]; then
  check_address_server
  summary
  exit
fi
start_client
if [ "$parts" = page ]; then
  check_page
  summary
  exit
fi
if [ "$parts" = frozen ]; then
  check_frozen
  summary
  exit
fi
if [ "$parts" = all ]; then
  start_brokers
  check_clients
  check_mqadmin
  check_slave
  check_failover
  check_hung_node
  check_lost_quorum
  if [ "$nameserver" = ours ]; then
    check_nodes_without_a_leader
    check_rolling_restart
    check_one_view
    check_broker_4
  fi
fi
check_acting_master
summary
