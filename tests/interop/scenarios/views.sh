# shellcheck shell=bash disable=SC2034,SC2154  # variables of interop.sh
# Sourced by interop.sh: an address view for a client that reaches the brokers only through forwarded ports.

check_views() {
  local real_a real_b forwarded_a=$outside_network.1:19011 forwarded_b=$outside_network.1:19021
  real_a=$(broker_address broker-a-0)
  real_b=$(broker_address broker-b-0)
  start_outside_client
  forward "$forwarded_a" "$real_a"
  forward "$forwarded_b" "$real_b"
  check 'a topic for the outside client is on both brokers' create_on_both Outside
  check 'without a view, its send fails' patiently outside send_fails "connect to $inside_network" Outside

  check 'a view is set' patiently json_is '.warnings == []' \
    views set nat --clients "$outside_network.0/24" --map "$real_a=$forwarded_a" --map "$real_b=$forwarded_b"
  check '  route --as-client previews it' patiently previews "$outside_network.2" "$forwarded_a" "$forwarded_b"
  check '  and that it leaves other clients alone' patiently previews "$inside_network.1" "$real_a" "$real_b"
  check '  the outside producer sends to both brokers' patiently outside reaches Outside default broker-a broker-b
  check '  the outside consumer receives' patiently outside consumes_probe Outside
  check '  mqadmin clusterList reaches the mapped address from outside' \
    patiently outside admin "broker-a +0 +$forwarded_a +V[0-9]" clusterList
  check '  and the registered address from inside' patiently admin "broker-a +0 +$real_a +V[0-9]" clusterList
  check '  a VIP channel uses the mapped port minus 2, which is closed' \
    patiently outside send_fails "connect to $outside_network.1:190[01]9" Outside vip

  # An attempt that timed out may have deleted it.
  check 'the view is deleted' patiently prints '(deleted|there is no) view nat' operate views delete nat
  check '  the outside send fails again' patiently outside send_fails "connect to $inside_network" Outside
  check_slave_under_a_view
}

# The view maps the master's host to one that the slave has no route to. With these settings, a slave looks up its
# master before it registers, when the nodes cannot know yet that it is a broker.
check_slave_under_a_view() {
  local master=${broker_host[broker-b-0]} java_options=("${java_options[@]}" -Dinterop.log=INFO)
  check "a view covers the brokers' own network" patiently operate \
    views set everyone --clients "$inside_network.0/24" --map "$master=$outside_network.1"
  check "  it applies to clients on the slave's future host" \
    patiently previews "${broker_host[broker-b-1]}" "$(broker_address broker-a-0)" "$outside_network.1:10911"
  start_hosted_broker broker-b 1 enableSlaveActingMaster=true totalReplicas=2
  await_broker broker-b-1
  check '  a slave starts there and registers' patiently route_is \
    "any(.brokerDatas[]; .brokerAddrs[\"1\"] == \"$(broker_address broker-b-1)\")" Outside
  check "  it is told its master's registered address" \
    patiently grep -F "Update master address from null to $(broker_address broker-b-0)" "$work/broker-b-1/rocketmq.log"
  check '  and replicates all messages' patiently has_replicated broker-b
}

# forward FROM TO: both are IP:PORT.
forward() { spawn "forward-${1##*:}" socat "TCP-LISTEN:${1##*:},bind=${1%:*},fork,reuseaddr" "TCP:$2"; }

# Bash supports one coprocess at a time, so this client has named pipes.
start_outside_client() {
  local java_launcher=(ip netns exec outside) commands answers
  mkfifo "$work/outside.commands" "$work/outside.answers"
  run_java outside interop.Client "$addresses" <"$work/outside.commands" >"$work/outside.answers" 2>"$work/outside.out" &
  pids[outside]=$!
  exec {commands}>"$work/outside.commands" {answers}<"$work/outside.answers"
  outside_client=("$answers" "$commands")
}

# outside COMMAND...: runs a check with the outside client in place of the inside one.
outside() {
  local CLIENT=("${outside_client[@]}")
  "$@"
}

# previews CLIENT_IP ADDRESS_OF_A ADDRESS_OF_B
previews() {
  route_is "[.brokerDatas | sort_by(.brokerName)[].brokerAddrs[\"0\"]] == [\"$2\", \"$3\"]" Outside --as-client "$1"
}

# consumes_probe TOPIC: a new group receives the 16 messages of a probe.
consumes_probe() { client consume "$1" 16 "interop_${EPOCHREALTIME/[.,]/}"; }
