# shellcheck shell=bash disable=SC2034,SC2154  # variables of failover-test.sh
# Sourced by failover-test.sh: the Proxy and a gRPC client, in front of the controlled broker-a and the plain broker-b.

# proxy_jars ARTIFACT VERSION
proxy_jars() {
  local interop=$interop/proxy
  fetch_jars "$2" "-Drocketmq.artifact=$1" && cat "$work/classpath-$2"
}

# The Proxy listens on all interfaces, and --mix filters packets. Everything is fetched first, because the private network has no way out.
restart_without_network() {
  [ "$(id -u)" = 0 ] || die "--$scenario needs root, for a network namespace"
  fetch_jars "$release"
  INTEROP_JARS=$(cat "$work/classpath-$release")
  if [ "$scenario" = proxy ]; then
    PROXY_JARS=$(proxy_jars rocketmq-proxy "$release")
    GRPC_JARS=$(proxy_jars rocketmq-client-java 5.2.2)
  fi
  export INTEROP_JARS PROXY_JARS GRPC_JARS ISOLATED_PID=$$ PATH=$PATH:/usr/sbin:/sbin
  rm -rf "$work"
  # shellcheck disable=SC2016  # expanded by the inner shell
  exec unshare --net sh -c 'ip link set lo up && exec "$0" "$@"' "$0" "$@"
}

start_proxy() {
  jq -n --arg nodes "$addresses" '{rocketMQClusterName: "InteropCluster", namesrvAddr: $nodes, grpcServerPort: 8081,
    localServeAddr: "127.0.0.1", topicRouteServiceCacheRefreshSeconds: 1}' >"$work/proxy.json"
  RMQ_PROXY_HOME=$work classpath=$PROXY_JARS spawn proxy run_java proxy org.apache.rocketmq.proxy.ProxyStartup -pc "$work/proxy.json"
  check 'the Proxy starts' eventually 120 prints 'startup successfully' cat "$work/proxy.out"
  go_on
  classpath=$GRPC_JARS spawn grpc run_java grpc "$interop/proxy/GrpcPulse.java" 127.0.0.1:8081 grpc
  pulse_files=("$work/grpc.out")
}

# stored_by NAME: the number of messages of the topic.
stored_by() {
  local status
  status=$(admin "^$1 " topicStatus -t grpc) && awk -v name="$1" '$1 == name { sum += $4 } END { print sum }' <<<"$status"
}

has_more_than() { [ "$(stored_by "$1")" -gt "$2" ]; }

gets_messages() { eventually 120 has_more_than "$1" $(($(eventually_print stored_by "$1") + 10)); }

gets_none() {
  local before
  before=$(eventually_print stored_by "$1") && gets_messages "$2" && [ "$(eventually_print stored_by "$1")" = "$before" ]
}

check_proxy() {
  local node old since
  # A broker without the timer refuses to pop, and a busy machine must not make it refuse sends.
  local settings=(timerWheelEnable=true brokerFastFailureEnable=false osPageCacheBusyTimeOutMills=60000)
  start_replicas "$addresses" "$patient" "${safe_settings[@]}" "${settings[@]}"
  start_broker broker-b 0 "$addresses" "${settings[@]}"
  await_broker broker-b-0
  check 'three brokers are in sync' eventually 120 has_in_sync 3
  check '  all four have registered' have_registered "${!broker_port[@]}"
  check '  and have the topic' create_pulse_topics grpc
  check '  of the type that the Proxy needs' soon admin success updateTopic -t grpc -c InteropCluster -r 4 -w 4 -a +message.type=NORMAL
  start_proxy
  check '  a gRPC client sends to broker-a' gets_messages broker-a
  check '  and to broker-b' gets_messages broker-b
  go_on

  node=$(eventually_print leader) since=$(now_ms)
  kill_nameserver "$node" >/dev/null
  check "the leader is killed, and broker-b is drained" soon "$BIN" brokers drain broker-b --addr "$addresses"
  check '  until it can be retired' "$BIN" brokers drain broker-b --wait 3m --retire --addr "$addresses"
  check '  it gets no more messages' gets_none broker-b broker-a
  check '  no send has failed' none_failed_since "$since"
  check '  and all messages were received' pulses complete
  start_nameserver "$node" >/dev/null

  inject kill
  check "  $old is killed and replaced" eventually 60 has_master_other_than "$old"
  check '  its successor gets messages' gets_messages broker-a
  check 'every acknowledged message was received' pulses complete
}
