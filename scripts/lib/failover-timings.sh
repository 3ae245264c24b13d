# shellcheck shell=bash disable=SC2034,SC2154,SC2317  # variables of failover-test.sh, and functions that replace others
# Sourced by failover-test.sh: the time from a fault to each client's first acknowledged send, and to its slowest queue.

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
      # The last round ended at a poll of the routes. This spreads the faults evenly between two polls.
      sleep $((15 + 30 * (2 * round - 1) / (2 * rounds)))
      inject "$fault"
      pulses flowing "$since" "${broker_port[$old]}" | sed "s/^/$fault /" | tee -a "$work/timings"
      repair "$fault"
    done
  done
  python3 "$interop/pulses.py" table "$work/timings"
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
