# shellcheck shell=bash disable=SC2154  # variables of interop.sh
# Sourced by interop.sh: broker-a is drained and undrained under one producer, which never retries a send.

read_only='.perm == 4'
writable='.perm == 6'

check_drain() {
  local backlog
  check 'a topic is on both brokers' create_on_both Both
  check 'another is on broker-a alone' update_topic OnlyA broker-a
  check 'status --check-brokers finds nothing wrong' patiently operate status --check-brokers
  check_wipe_is_undone
  go_on
  check 'a producer starts, and no consumer' client backlog-start Both
  check '  it sends to both brokers' client backlog-await broker-a broker-b
  check_dry_run

  check 'broker-a is drained' patiently operate brokers drain broker-a
  check '  it is read-only at every node' patiently has_queues Both broker-a "$read_only"
  check '  the running producer moves to broker-b' client backlog-await broker-b
  go_on
  backlog=$(client backlog-count broker-a)
  check '  status --check-brokers exits with 5' patiently fails_for_the_drain
  check '  status alone exits with 0' patiently operate status
  check_other_producers
  check_drain_lasts
  check 'the producer still sends to broker-b alone' client backlog-await broker-b
  check "  broker-a still has $backlog of its messages" client_says "^$backlog\$" backlog-count broker-a
  check 'broker-a may not be retired with those messages' patiently may_not_retire "Both that no group has read ($backlog)"
  check 'a consumer receives the whole backlog, from both brokers' client backlog-consume interop_backlog

  check 'broker-a is undrained' patiently operate brokers undrain broker-a
  check '  the same producer sends to both again' client backlog-await broker-a broker-b
  check '  status --check-brokers exits with 0' patiently operate status --check-brokers
  check 'none of its sends failed' client backlog-stop
  check 'another drain would warn about the static and the ordered topic' patiently json_is \
    'any(.warnings[]; .code == "ignores-drain" and (.text | endswith("Probed, Static")))' brokers drain broker-a --dry-run
}

# What a drain improves on.
check_wipe_is_undone() {
  check 'mqadmin wipeWritePerm makes broker-a read-only' patiently admin 'OK, [1-9]' wipeWritePerm -b broker-a
  check '  at every node' patiently has_queues Both broker-a "$read_only"
  check '  a topic changes on broker-a' update_topic Both broker-a 5
  check '  its registration has undone the wipe' patiently has_queues Both broker-a "$writable"
  check 'mqadmin addWritePerm restores the other topics' patiently admin 'OK, [1-9]' addWritePerm -b broker-a
  check '  at every node' patiently has_queues OnlyA broker-a "$writable"
}

check_dry_run() {
  check 'a dry run warns about the topic on broker-a alone' patiently json_is \
    '.dryRun and .unwritableTopics.names == ["OnlyA"] and [.warnings[].code] == ["no-writable-queue"]' \
    brokers drain broker-a --dry-run
  check '  and changes nothing' patiently route_is "all(.queueDatas[]; $writable)" Both --linearizable
}

may_not_retire() {
  local output
  ! output=$(operate brokers drain broker-a --wait 0s --retire 2>&1) && echo "$output" && grep -qF "$1" <<<"$output"
}

fails_for_the_drain() {
  local output status=0
  output=$(operate status --check-brokers 2>&1) || status=$?
  printf '%s\nexit code %s\n' "$output" "$status"
  [ "$status" = 5 ] && grep -q 'broker-a.*drained' <<<"$output" && grep -q OnlyA <<<"$output"
}

# A drain changes routes only. The broker still accepts whatever reaches it.
check_other_producers() {
  check 'a send to the topic on broker-a alone fails' patiently send_fails 'No route info' OnlyA
  check 'a new topic is created on both brokers' create_on_both Probed
  check 'a queue selector is offered broker-b alone' patiently reaches Probed selector broker-b
  check 'a send to a fixed queue ignores the drain' patiently reaches Probed broker-a broker-a
  check 'a static topic is created' patiently admin 'new mapping data is written' \
    updateStaticTopic -t Static -qn 4 -c InteropCluster
  check '  its producers ignore the drain' patiently reaches Static default broker-a broker-b
  check 'ordered topics are enabled' patiently admin success updateNamesrvConfig -k orderMessageEnable -v true
  check '  one is configured' patiently admin success updateOrderConf -t Probed -m put -v 'broker-a:4;broker-b:4'
  check '  its producers ignore the drain' patiently reaches Probed default broker-a broker-b
}

check_drain_lasts() {
  local node
  check 'a topic changes on broker-a' update_topic Both broker-a 6
  check '  the drain survives the registration' patiently has_queues Both broker-a "$read_only"

  end broker-a-0
  check 'broker-a stops and leaves the routes' patiently route_is '[.queueDatas[].brokerName] == ["broker-b"]' Both
  start_hosted_broker broker-a 0
  await_broker broker-a-0
  check '  the drain survives its restart' patiently has_queues Both broker-a "$read_only"

  for node in 1 2 3; do nodes kill "$node"; done
  nodes start
  check 'the drain survives a restart of all nodes' patiently has_queues Both broker-a "$read_only"

  check 'broker-a is evicted, with a warning that it is alive' patiently json_is \
    '.changed and [.brokers[].broker] == ["broker-a"] and any(.warnings[]; .code == "broker-alive")' brokers evict broker-a
  check '  every node has removed it' patiently every_node_has_evicted broker-a
  check '  it comes back by itself, still drained' patiently has_queues Both broker-a "$read_only"
}

# The history shows the removal even if the broker is already back.
every_node_has_evicted() {
  local one
  for one in "${address[@]}"; do
    prints 'an operator evicted it' "$BIN" why "$1" --addr "$one" || return 1
  done
}
