# shellcheck shell=bash disable=SC2154  # variables of interop.sh
# Sourced by interop.sh: clients know only these nodes, and the broker knows only a Java nameserver.

check_cluster_test() {
  local java_address
  [ "$nameserver" = ours ] || die "no broker can register with Java's nameserver of 5.x in this mode"
  start_java_side
  export RAFT_NAMESRV_ROCKETMQ_NAMESRV_ADDR=$java_address
  start_nameservers
  start_client
  start_broker far 0 "$java_address"
  await_broker far-0
  check 'the other environment has a topic' soon at_node "$java_address" success updateTopic -t Borrowed -c InteropCluster -r 4 -w 4
  check '  with a route' soon at_node "$java_address" far topicRoute -t Borrowed
  check 'these nodes do not know it' refused 'No topic route info' topicRoute -t Borrowed
  check 'clusterTest is switched on' "$BIN" settings set clusterTest true --addr "$addresses"
  check 'every node borrows the route' soon every_node far topicRoute -t Borrowed
  check 'a Java producer sends' client produce Borrowed 20
  check 'a Go producer sends' go_client produce Borrowed 20
  check 'a Java consumer receives both' client consume Borrowed 40 borrowed_java
  check 'a Go consumer receives both' go_client consume Borrowed 40 borrowed_go
  check 'the lookups are counted' has_counted 'forwarded_lookups_total{result="found"}' $((base_port + 200))
  end nameserver-4 KILL
  check 'without the other environment, a lookup says why it fails' refused 'failed at the upstream' topicRoute -t Borrowed
}
