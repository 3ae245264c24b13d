# shellcheck shell=bash disable=SC2034,SC2154  # variables of interop.sh
# Sourced by interop.sh: a broker of RocketMQ 4, whose only heartbeat is its registration.

start_broker_4() {
  local release=4.9.7 classpath
  fetch_jars "$release"
  classpath=$(cat "$work/classpath-$release")
  # It does not start without this file, and its logging classes have no RocketMQ prefix.
  mkdir -p "$work/broker-4-0/conf"
  sed 's/org\.apache\.rocketmq\.logging\.//' "$interop/logback.xml" >"$work/broker-4-0/conf/logback_broker.xml"
  start_broker broker-4 0 "$addresses" brokerClusterName=Cluster4
  await_broker broker-4-0
}

# no_node_routes TOPIC
no_node_routes() {
  local one
  for one in "${address[@]}"; do
    [[ "$(client admin topicRoute -t "$1" -n "$one")" == *'No topic route info'* ]] || return 1
  done
}

never_removed() {
  local history
  history=$("$BIN" why "$1" --addr "${address[0]}") || return 1
  ! grep removed <<<"$history"
}

check_broker_4() {
  local victim
  start_broker_4
  check 'every node knows a broker of RocketMQ 4' soon each_node 'broker-4 +0 ' clusterList
  check '  mqadmin creates a topic on it' admin 'create topic to .* success' updateTopic -t Four -c Cluster4 -r 4 -w 4
  check '  every node has the route' soon every_node '"readQueueNums":4' topicRoute -t Four
  check '  a Java producer sends' client produce Four 20
  check '  a Java consumer receives' client consume Four 20 interop_four
  victim=$(leader)
  kill_nameserver "$victim"
  check "  node $victim is killed: mqadmin changes the topic" \
    soon admin 'create topic to .* success' updateTopic -t Four -c Cluster4 -r 8 -w 8
  start_nameserver "$victim"
  check '  every node has the change' soon every_node '"readQueueNums":8' topicRoute -t Four
  check '  the broker was never removed' never_removed broker-4
  end broker-4-0 KILL
  check '  it is killed, and leaves the routes' soon no_node_routes Four
}
