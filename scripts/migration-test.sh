#!/usr/bin/env bash
# docs/runbooks/move-from-java.md with a real broker, producer and consumer: from three Java nameservers to a cluster that
# starts beside them, back to Java, and then to a cluster that grows in their place. Messages flow all the time.
#   scripts/migration-test.sh [--release 5.5.0|5.5.1|5.3.3] [--keep]
# --release  which RocketMQ is started
# --keep     leave the working folder, with all logs
# Needs JDK 25, Maven 3.10 and scripts/install-build-deps.sh interop. BIN names the server's binary (default: the release
# build). The last line is 'N passed, N failed'; the exit code is 1 if any failed.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

release=5.5.0 header=json nameserver=java keep=no
while [ $# -gt 0 ]; do
  case "$1" in
    --release) release=${2:?}; shift ;;
    --keep) keep=yes ;;
    -h | --help) usage; exit 0 ;;
    *) die "unknown argument $1; see --help" ;;
  esac
  shift
done

. "$repository/tests/interop/processes.sh"
. "$repository/tests/interop/checks.sh"
. "$repository/tests/interop/scenarios/rolling-restart.sh"

spare() { echo "127.0.0.1:$((spare_port + $1 - 1))"; }
peer() { echo "127.0.0.1:$((base_port + 100 + $1 - 1))"; }
http() { echo "127.0.0.1:$((base_port + 200 + $1 - 1))"; }

# serve NODE ADDRESS MEMBERS [ARGUMENT...]: with the file of the Java nameserver of that number.
serve() {
  spawn "node-$1" "$BIN" serve -DhttpTrustLoopback=true -c "$work/nameserver-$1/namesrv.conf" --node-id "$1" --data "$work/nodes/$1" \
    --listen "$2" --peer-listen "$(peer "$1")" --http-listen "$(http "$1")" --members "$3" "${@:4}"
}

ready() { eventually 90 "$BIN" probe --http "$(http "$1")"; }

has_route() { eventually 90 at_node "$1" '"orderTopicConf":"broker-a:4"' topicRoute -t Moving; }

waits_for_the_broker() { eventually 60 prints "1 of 1 brokers have not registered: $broker" "$BIN" status --addr "$1"; }

import_kv() { eventually 30 "$BIN" kv import "$work/nameserver-1/kv.json" --addr "$1"; }

give_broker() { admin 'update broker config success' updateBrokerConfig -c InteropCluster -k namesrvAddr -v "$1"; }

compare() { "$BIN" compare --with "$addresses" --addr "$spares" --timeout-ms 30000 --wait "${1:-70s}"; }

reports() { prints "$1" compare 0s; }

is_equal_until_booted() {
  local deadline=$((SECONDS + 300))
  until booted "$1"; do compare 70s && [ "$SECONDS" -lt "$deadline" ] && sleep 0.2 || return 1; done
  compare 70s
}

check_comparison() {
  check '  compare finds no difference' compare
  start_broker broker-a 1 "$addresses"
  await_broker broker-a-1
  check '  but a slave that only Java knows' soon reports "^broker broker-a\$"
  end broker-a-1 KILL
  start_broker broker-a 1 "$addresses;$spares"
  check '  and none while that restarts with both lists' is_equal_until_booted broker-a-1
  end broker-a-1 KILL
  check "  a permission is wiped at one node" client admin wipeWritePerm -b broker-a -n "$(spare 1)"
  check '    compare finds it' soon reports '^topic Moving on broker-a$'
  check "  an order entry changes at one of Java's" "$BIN" kv put ORDER_TOPIC_CONFIG Moving broker-a:2 --addr "${address[1]}"
  check '    compare finds it' reports '^KV entry "Moving" .*disagree among themselves'
  check '  both are put back' "$BIN" kv put ORDER_TOPIC_CONFIG Moving broker-a:4 --addr "${address[1]}"
  client admin addWritePerm -b broker-a -n "$(spare 1)" >/dev/null
}

start_beside() {
  local node members spares
  spare_port=$(free_base 1 2)
  members="1=$(peer 1),2=$(peer 2),3=$(peer 3)" spares="$(spare 1);$(spare 2);$(spare 3)"
  for node in 1 2 3; do serve "$node" "$(spare "$node")" "$members" --adopt-from "$addresses"; done
  check 'a cluster starts beside them, and waits for the broker' waits_for_the_broker "$(spare 1)"
  check '  it imports the KV entries' import_kv "$(spare 1)"
  check '  the broker gets both lists' give_broker "$addresses;$spares"
  for node in 1 2 3; do check "  node $node becomes ready" ready "$node"; done
  check_comparison
  go_on
  for node in 1 2 3; do
    end "nameserver-$node"
    end "node-$node"
    serve "$node" "${address[node - 1]}" "$members"
    check "node $node takes Java's port" has_route "${address[node - 1]}"
    check '  the cluster is healthy' eventually 60 "$BIN" status --addr "${address[node - 1]}"
  done
  check 'the broker gets its old list back' give_broker "$addresses"
}

go_back() {
  local node
  check 'a key is put that Java never had' eventually 30 "$BIN" kv put TEST later kept --addr "$addresses"
  check 'the KV entries are exported' "$BIN" kv export "$work/kvConfig.json" --addr "$addresses"
  for node in 1 2 3; do
    cp "$work/kvConfig.json" "$work/nameserver-$node/kv.json"
    end "node-$node"
    start_nameserver "$node" orderMessageEnable=true needWaitForService=true waitSecondsForService=10
    check "Java takes port $node back" has_route "${address[node - 1]}"
    sed -i '/ForService=/d' "$work/nameserver-$node/namesrv.conf"
  done
  check '  all have the key' "$BIN" kv get TEST later --addr "$addresses"
  rm -r "$work/nodes"
}

grow_in_place() {
  local node
  end nameserver-1
  serve 1 "${address[0]}" "1=$(peer 1)" --adopt-from "$addresses"
  check "one node starts on Java's port, and imports the KV entries" import_kv "${address[0]}"
  check '  a new producer sends' client produce Moving 5
  check '  the node becomes ready' ready 1
  for node in 2 3; do
    end "nameserver-$node"
    serve "$node" "${address[node - 1]}" "1=$(peer 1),$node=$(peer "$node")"
    check "node $node is added" eventually 30 "$BIN" members add "$node=$(peer "$node")" --addr "${address[0]}"
    check '  and promoted' "$BIN" members promote "$node" --wait --addr "${address[0]}"
    check '  and has the route' has_route "${address[node - 1]}"
  done
}

# with_look_ups FUNCTION: clients keep a route that they know, so only look-ups of our own notice a wrong answer.
with_look_ups() {
  spawn look-ups look_up_all_the_time Moving 0.2
  "$1"
  check 'a new producer sends' client produce Moving 5
  end look-ups
  check 'no look-up lacked the topic or its master' look_ups
  go_on
}

binary
build_java
start_nameservers orderMessageEnable=true
start_client
# By default a broker reads a changed namesrvAddr every two minutes.
start_broker broker-a 0 "$addresses" updateNameServerAddrPeriod=1000
await_broker broker-a-0
broker=127.0.0.1:${broker_port[broker-a-0]}
check "Java's nameservers get a topic" soon create_topic Moving
check '  and its order configuration' admin success updateOrderConf -t Moving -m put -v broker-a:4
for one in "${address[@]}"; do check "  $one has both" has_route "$one"; done
check 'messages flow' client traffic-start Moving
go_on

with_look_ups start_beside
go_back
go_on
with_look_ups grow_in_place
stop_traffic() { client traffic-stop >"$work/traffic.out"; }
check 'no send failed, and no message was lost' stop_traffic
cat "$work/traffic.out"
summary
