# shellcheck shell=bash disable=SC2034,SC2154,SC2317  # variables of failover-test.sh, and functions that replace others
# Sourced by failover-test.sh: the time from a fault to each client's first acknowledged send, and to its slowest queue.

poll_ms=30000

check_timings() {
  local name round fault old since victim controllers=$addresses unmapped=$addresses
  [ "$nameserver" = ours ] || use_java_controllers
  start_replicas "$controllers" "${safe_settings[@]}"
  check 'three brokers are in sync' eventually 120 has_in_sync 3
  check '  and have the topics' create_pulse_topics probe default polling java5 java4 go
  go_on
  start_pulse probe
  if [ "$nameserver" = ours ]; then
    start_balancer
    for name in java5 java4 go; do start_pulse "$name"; done
    bypass_the_view
  fi
  for name in default polling; do start_pulse "$name" "$unmapped"; done
  check 'all clients send and receive' all_flow
  for round in $(seq "$rounds"); do
    for fault in ${FAULTS:-kill hang switchover kill-with-leader}; do
      wait_until 45 has_in_sync 3 || restart_slaves
      # This spreads the faults evenly between two polls of the routes.
      await_phase $((poll_ms * (2 * round - 1) / (2 * rounds)))
      inject "$fault"
      pulses timed "$since" "${broker_port[$old]}" | sed "s/^/$fault /" | tee -a "$work/timings"
      repair "$fault"
    done
  done
  python3 "$interop/pulses.py" table "$work/timings"
  [ "$nameserver" = java ] || check 'every producer resumed in every round' all_resumed
}

all_resumed() { awk '$3 == "inf" { print; exit 1 }' "$work/timings"; }

# After an election, Java's nameservers can give a slave the deposed master's address, and it stays connected there.
restart_slaves() {
  local replica current
  current=$(eventually_print master)
  echo "a replica has not rejoined the set; restarting the slaves of $current"
  for replica in "${replicas[@]}"; do
    [ "$replica" = "$current" ] || { end "$replica" KILL && restart_replica "$replica"; }
  done
  check '  then all clients send and receive' all_flow
  check '  and three replicas are in sync' eventually 120 has_in_sync 3
}

# await_phase MS: lets the group settle, and returns that long after a poll of the default client. That polls at a fixed rate from its start.
await_phase() {
  local started
  sleep 5
  started=$(awk '$1 == "sent" { print $2; exit }' "$work/default.out")
  sleep "$(((poll_ms + $1 - ($(now_ms) - started) % poll_ms) % poll_ms))e-3"
}

# Sets $unmapped to addresses that reach the nodes from outside the view.
bypass_the_view() {
  local one port
  unmapped=
  for one in "${address[@]}"; do
    port=$(free_base)
    spawn "forward-$port" socat "TCP-LISTEN:$port,bind=127.0.0.1,fork,reuseaddr" "TCP:$one,bind=127.0.0.2"
    unmapped+="${unmapped:+;}127.0.0.1:$port"
  done
}

# Starts three DLedger controllers, and makes the functions above ask them.
use_java_controllers() {
  local number
  first_port=$(free_base 1 2)
  controllers="127.0.0.1:$first_port;127.0.0.1:$((first_port + 1));127.0.0.1:$((first_port + 2))"
  java_controller=${controllers%%;*}
  start_controller() { start_java_controller "$1" "$controllers"; }
  kill_controller() { end "controller-$1" KILL; }
  controller_leader() { grep -oP 'LeaderId\sn\K\d' <<<"$(admin . getControllerMetaData -a "$java_controller")"; }
  has_in_sync() { java_has_in_sync "$1"; }
  master() { java_master; }
  elect_another() {
    # mqadmin 5.5.0 cannot parse the reply, which comes after the election.
    prints 'MasterEpoch|syncStateSet' client admin electMaster -a "$java_controller" -c InteropCluster -bn broker-a -b $(($(java_shows MasterBrokerId) % 3 + 1))
  }
  for number in 0 1 2; do start_controller "$number"; done
}
