# shellcheck shell=bash disable=SC2154  # variables of interop.sh
# Sourced by interop.sh: a broker and clients have no list of nameservers. They fetch it from node 1, while node 3 is replaced.

check_address_server() {
  local port
  [ "$nameserver" = ours ] || die "Java's nameserver is no address server"
  java_options+=("-Drocketmq.namesrv.domain=127.0.0.1:$((base_port + 200))")
  addresses='' start_client
  start_broker broker-a 0 '' fetchNamesrvAddrByAddressServer=true
  await_broker broker-a-0
  check 'the broker finds the nodes' wait_until 90 has_registration $((base_port + 202))
  check 'mqadmin finds them' soon client_says success admin updateTopic -t Flow -c InteropCluster -r 4 -w 4
  check 'the topic has a route' soon "$BIN" route Flow --addr "$addresses"
  check 'messages flow between Java clients' client traffic-start Flow

  nodes kill 3
  port=$(free_base 100 200)
  spawn node-4 "$BIN" serve --node-id 4 --data "$work/node-4" --listen "127.0.0.1:$port" --members "1=127.0.0.1:$((base_port + 100))"
  check 'node 4 replaces node 3' soon "$BIN" members replace 3 "4=127.0.0.1:$((port + 100))" --addr "$addresses"
  check 'the broker registers with node 4' wait_until 90 has_registration $((port + 200))
  check 'no message was lost' client traffic-stop
  check 'node 1 is drained' soon "$BIN" drain --http "127.0.0.1:$((base_port + 200))"
  check 'node 2 is drained' soon "$BIN" drain --http "127.0.0.1:$((base_port + 201))"
  check 'a new producer sends by way of node 4 alone' soon client produce Flow 5
}

# has_registration HTTPPORT: a broker has sent a registration to that very node.
has_registration() { has_counted 'requests_total{code="103"}' "$1"; }
