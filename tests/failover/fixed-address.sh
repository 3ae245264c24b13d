# shellcheck shell=bash disable=SC2034,SC2154  # variables of failover-test.sh
# Sourced by failover-test.sh: deploy/haproxy in front of broker-a.

safe_settings=(minInSyncReplicas=2 inSyncReplicas=2 totalReplicas=3)

start_haproxy() { PATH=$PATH:/usr/sbin spawn haproxy haproxy -db -f "$work/haproxy.cfg"; }

start_follower() {
  spawn follower "$repository/deploy/haproxy/follow-masters.py" --socket "$work/admin.sock" --state "$work/masters" \
    "http://127.0.0.1:"{$((base_port + 200)),$((base_port + 201)),$((base_port + 202))}
}

# Only the paths, the user and the port differ from the shipped file.
start_balancer() {
  local fixed
  fixed=127.0.0.1:$(free_base)
  sed -E "/^ *(user|group) /d; s#/(run|var/lib)/haproxy#$work#; s/:30911/$fixed/" "$repository/deploy/haproxy/haproxy.cfg" >"$work/haproxy.cfg"
  start_haproxy
  start_follower
  check 'the balancer finds the master' soon grep -w "${broker_port[$(eventually_print master)]}" "$work/masters"
  check '  and a view leads to it' soon "$BIN" views set fixed --clients 127.0.0.1 --map "master@broker-a=$fixed" --addr "$addresses"
  go_on
}

balancer_reaches_only() {
  local replica reached=
  for replica in "${replicas[@]}"; do
    if prints "pid=${pids[haproxy]}," ss -Htnp state established dst "$(address_of "$replica")"; then reached+=$replica; fi
  done
  prints "^$1\$" echo "$reached"
}

# inject FAULT: sets $old to the master, and $since to the time.
inject() {
  check 'three replicas are in sync' eventually 120 has_in_sync 3
  go_on
  old=$(eventually_print master)
  [ "$1" != kill-with-leader ] || victim=$(eventually_print controller_leader)
  since=$(now_ms)
  case "$1" in
    kill) end "$old" KILL ;;
    kill-with-leader) kill_controller "$victim" && end "$old" KILL ;;
    stop) end "$old" ;;
    hang) kill -s STOP "${pids[$old]}" ;;
    switchover) check '  another is elected' elect_another ;;
  esac
}

elect_another() { controller elect broker-a; }

controller_leader() { leader; }

kill_controller() { signal_nameserver "$1" KILL; }

start_controller() { start_nameserver "$1" >/dev/null; }

repair() {
  case "$1" in
    kill | stop) restart_replica "$old" ;;
    kill-with-leader) start_controller "$victim" && restart_replica "$old" ;;
    hang) kill -s CONT "${pids[$old]}" ;;
  esac
}

check_fixed_address() {
  local name fault old since
  start_replicas "$addresses" "${safe_settings[@]}"
  check 'three brokers are in sync' eventually 120 has_in_sync 3
  check '  and have the topics' create_pulse_topics java5 async java4 go
  go_on
  start_balancer
  for name in java5 async java4 go; do start_pulse "$name"; done
  check 'all clients send and receive' all_flow
  for fault in kill hang; do
    inject "$fault"
    check "  after a $fault of $old, all producers reach the next master" pulses sending "$since" "${broker_port[$old]}"
    check '  and the balancer has no other connection' soon balancer_reaches_only "$(eventually_print master)"
    repair "$fault"
  done
  check_rolling_replicas
  check_without_nodes
  check 'every acknowledged message was received' pulses complete
}

check_without_nodes() {
  local node
  for node in 1 2 3; do
    kill_nameserver "$node" >/dev/null
    end haproxy KILL
    end follower KILL
    start_haproxy
    start_follower
    check "with $node of 3 nodes down, the balancer restarts, and all producers send" all_send
  done
  check '  and every queue is read' all_flow
}
