# shellcheck shell=bash disable=SC2034,SC2154  # variables of interop.sh
# Sourced by interop.sh: one of two masters freezes under a producer. All have RocketMQ's default timing.

# routed_by COUNT: that many nameservers route the topic to the broker that freezes.
routed_by() {
  local one route count=0
  for one in "${address[@]}"; do
    route=$("$BIN" route frozen --addr "$one") || return 1
    [[ "$route" != *broker-a* ]] || count=$((count + 1))
  done
  [ "$count" = "$1" ]
}

# The producer takes turns among 8 queues, so it has used them all since that time, without a failure.
sends_succeed_since() {
  awk -v since="$1" '$1 == "failed" { good = 0 } $1 == "sent" && $2 > since { good++ } END { exit good < 40 }' "$work/frozen.out"
}

# A message id starts with its broker's IP address and port.
sends_to_broker_since() {
  awk -v since="$1" -v id="$(printf '7F000001%08X' "${broker_port[broker-a-0]}")" \
    '$1 == "sent" && $2 > since && index($4, id) == 1 { found = 1 } END { exit !found }' "$work/frozen.out"
}

signal_broker() { kill -s "$1" "${pids[broker-a-0]}"; }

check_frozen() {
  local name round frozen left limit=150
  binary
  for name in broker-a broker-b; do start_broker "$name" 0 "$addresses" registerNameServerPeriod=30000; done
  for name in broker-a broker-b; do
    await_broker "$name-0"
    check "$name has a topic" soon admin success updateTopic -t frozen -b "$(broker_address "$name-0")" -r 4 -w 4
  done
  check '  every node routes it to broker-b' eventually 70 each_node broker-b topicRoute -t frozen
  check '  and to broker-a' eventually 70 routed_by 3
  spawn frozen run_java frozen interop.Pulse "$addresses" frozen sync
  if [ "$nameserver" = ours ]; then
    limit=30
    check 'a producer sends' eventually 90 sends_succeed_since 0
    signal_broker STOP && sleep 4 && signal_broker CONT
    check '  also after one master has paused for 4 s' eventually 60 sends_succeed_since "$(now_ms)"
    check '  which did not remove it' never_removed broker-a
  fi
  for round in $(seq "$rounds"); do
    check "round $round: the producer uses that master" eventually 90 sends_to_broker_since "$(now_ms)"
    go_on
    # The last round ended at a poll of the routes. This spreads the freezes evenly between two polls.
    [ "$rounds" = 1 ] || sleep $((30 * (2 * round - 1) / (2 * rounds)))
    frozen=$(now_ms)
    signal_broker STOP
    check "  it freezes, and leaves the routes within $limit s" eventually "$limit" routed_by 0
    left=$(now_ms)
    check '  sends succeed again' eventually 90 sends_succeed_since "$left"
    awk -v frozen="$frozen" -v left="$left" '$1 == "failed" { last = $2 }
      END { printf "out of the routes after %.1f s; sends failed for %.1f s\n", (left - frozen) / 1000, (last - frozen) / 1000 }' "$work/frozen.out"
    signal_broker CONT
    check '  it wakes, and returns' eventually 70 routed_by 3
  done
  [ "$nameserver" = java ] || check 'the history has the reason' prints 'stopped answering' "$BIN" why broker-a --addr "${address[0]}"
}
