# shellcheck shell=bash disable=SC2034,SC2154  # variables of interop.sh
# Sourced by interop.sh: the hosts on which drains and address views are checked. Each is a network namespace.
#
#   broker-a-0  10.77.0.10 ─┐
#   broker-b-0  10.77.0.20 ─┼─ 10.77.0.1   this script, the nodes and   192.0.2.1 ── 192.0.2.2  outside
#   broker-b-1  10.77.0.21 ─┘              the inside client

inside_network=10.77.0
outside_network=192.0.2
# Only ends a hang: every wait is for a condition.
patience_s=120

# check_operations ARGUMENT...: the arguments are the script's own.
check_operations() {
  [ "$nameserver" = ours ] || die "Java's nameserver has no drains or address views"
  [ -n "${INTEROP_JARS:-}" ] || restart_in_private_network "$@"
  compile_java "$INTEROP_JARS"
  create_network
  start_operated_cluster
  check_drain
  check_views
}

# Fetches and builds first, because the private network has no way out.
restart_in_private_network() {
  local command
  PATH="$PATH:/usr/sbin:/sbin"
  [ "$(id -u)" = 0 ] || die "--operations needs root, for network namespaces"
  for command in ip unshare socat jq; do
    command -v "$command" >/dev/null || die "--operations needs $command; run scripts/install-build-deps.sh interop"
  done
  binary
  fetch_jars "$release"
  INTEROP_JARS=$(cat "$work/classpath-$release")
  export INTEROP_JARS
  rm -rf "$work"
  exec unshare --net --mount "$0" "$@"
}

create_network() {
  mount -t tmpfs tmpfs /run # where `ip netns` keeps names
  ip link set lo up
  add_switch inside "$inside_network.1"
  add_switch public "$outside_network.1"
  add_broker_host broker-a-0 "$inside_network.10"
  add_broker_host broker-b-0 "$inside_network.20"
  add_broker_host broker-b-1 "$inside_network.21"
  add_host outside public "$outside_network.2"
  # Its only route into the inside network leads to the nodes. The brokers have no route out of it.
  ip -n outside route add "$inside_network.1/32" via "$outside_network.1"
}

# add_switch NAME IP: the address is this host's.
add_switch() {
  ip link add "$1" type bridge
  ip address add "$2/24" dev "$1"
  ip link set "$1" up
}

# add_host NAME SWITCH IP
add_host() {
  ip netns add "$1"
  ip link add "to-$1" type veth peer name eth0 netns "$1"
  ip link set "to-$1" master "$2" up
  ip -n "$1" address add "$3/24" dev eth0
  ip -n "$1" link set eth0 up
  ip -n "$1" link set lo up
}

# add_broker_host BROKER IP
add_broker_host() {
  add_host "$1" inside "$2"
  broker_host[$1]=$2
  broker_port[$1]=10911
}

# start_hosted_broker NAME ID [SETTING...]: a busy machine must not make it refuse sends or lose its lease.
# It has the timer because `drain --retire` asks about it.
start_hosted_broker() {
  local java_launcher=(ip netns exec "$1-$2")
  start_broker "$1" "$2" "$addresses" brokerFastFailureEnable=false "osPageCacheBusyTimeOutMills=${patience_s}000" \
    "brokerNotActiveTimeoutMillis=${patience_s}000" timerWheelEnable=true "${@:3}"
}

start_operated_cluster() {
  export HOST=$inside_network.1 RAFT_NAMESRV_PEER_SECRET=only-for-this-test
  base_port=9876
  addresses=$(nodes addresses)
  IFS=';' read -ra address <<<"$addresses"
  java_options+=(-Drocketmq.client.rebalance.waitInterval=1000 "-Dcom.rocketmq.remoting.client.connect.timeout=${patience_s}000")
  nodes start
  start_hosted_broker broker-a 0
  start_hosted_broker broker-b 0
  start_client
  await_broker broker-a-0
  await_broker broker-b-0
}

patiently() { eventually "$patience_s" "$@"; }

# operate COMMAND...: a command of ours, against all nodes.
operate() { "$BIN" "$@" --addr "$addresses" --timeout-ms 30000; }

# json_is FILTER COMMAND...: the command succeeds, and jq finds the filter true of its output.
json_is() {
  local output
  output=$(operate "${@:2}" --json) || ! echo "$output" || return 1
  jq -e "$1" <<<"$output" >/dev/null || ! printf '%s\nexpected: %s\n' "$(jq -c . <<<"$output")" "$1"
}

# route_is FILTER TOPIC [FLAG...]: the filter is true of the route at each of the three nodes.
route_is() { json_is "length == 3 and all(.route | $1)" route "${@:2}"; }

# has_queues TOPIC BROKER FIELDS: the fields are a jq condition, such as '.perm == 4'.
has_queues() { route_is "any(.queueDatas[]; .brokerName == \"$2\" and $3)" "$1"; }

# update_topic TOPIC BROKER [READ_QUEUES]: creates or changes it on a master, and waits for the registration.
update_topic() {
  local queues=${3:-4}
  patiently admin 'create topic to .* success' updateTopic -t "$1" -b "$(broker_address "$2-0")" -r "$queues" -w 4 \
    && patiently has_queues "$1" "$2" ".readQueueNums == $queues"
}

create_on_both() { update_topic "$1" broker-a && update_topic "$1" broker-b; }

# reaches TOPIC MODE BROKER...: a new producer's messages are stored by exactly these masters. See Probe.java for the modes.
reaches() {
  local broker expected='stored at'
  for broker in "${@:3}"; do expected+=" $(broker_address "$broker-0")"; done
  client_says "^$expected\$" probe "$1" "$2"
}

# send_fails PATTERN TOPIC [MODE]: a new producer's send fails with this error.
send_fails() { prints "Exception.*$1" client probe "$2" "${3:-default}"; }
