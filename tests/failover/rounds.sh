# shellcheck shell=bash disable=SC2154  # variables of failover-test.sh
# Sourced by failover-test.sh: repeated failovers while nodes are killed, and switchovers while brokers pause.

check_rounds() {
  local round
  start_replicas "$addresses"
  check 'three brokers get ids and roles, and are in sync' eventually 120 has_in_sync 3
  go_on
  start_load
  for round in $(seq "$rounds"); do
    play_round "$round"
    play_switchover "$round"
  done
  # A returning master truncates its log, which must not affect the others.
  check 'the SyncStateSet is full again' eventually 120 is_stable
  audit
  cat "$work/rounds"
}

# The master fails together with a node, which is the leader in two rounds of three. The leader is killed again while
# the old master returns.
play_round() {
  local round=$1 signal=KILL role=leader node old epoch since acknowledged_before=$acknowledged lost_before=$lost
  [ $((round % 4)) -ne 2 ] || signal=STOP
  wait_until 120 is_stable || die "round $round: the SyncStateSet does not become full: $(group_status 2>&1)"
  old=$(eventually_print master) epoch=$(eventually_print master_epoch) node=$(eventually_print leader)
  [ $((round % 3)) -ne 0 ] || role=follower node=$((node % 3 + 1))
  echo "round $round: SIG$signal to $old, SIGKILL to node $node ($role)"

  since=$(now_ms)
  signal_nameserver "$node" KILL
  if [ "$signal" = KILL ]; then end "$old" KILL; else kill -s STOP "${pids[$old]}"; fi
  await_successor "$old" "$since" "${address[node % 3]}" "${address[(node + 1) % 3]}"
  start_nameserver "$node" >/dev/null

  if [ "$signal" = KILL ]; then restart_replica "$old"; else kill -s CONT "${pids[$old]}"; fi
  node=$(eventually_print leader)
  kill_nameserver "$node" >/dev/null
  start_nameserver "$node" >/dev/null
  check "  the old master returns while the leader, node $node, is killed and restarted" eventually 120 has_in_sync 3
  check '  there was exactly one election' prints "^$((epoch + 1))\$" eventually_print master_epoch
  audit
  echo "round $round, SIG$signal with the $role: $((acknowledged - acknowledged_before)) acknowledged," \
    "$((lost - lost_before)) lost; $timings" | tee -a "$work/rounds"
}

# The producer keeps sending. The winner pauses in odd rounds and the master in even ones, as in a garbage collection.
play_switchover() {
  local round=$1 old new paused id epoch since lost_before=$lost
  wait_until 120 is_stable || die "round $round: the SyncStateSet does not become full: $(group_status 2>&1)"
  old=$(eventually_print master) epoch=$(eventually_print master_epoch)
  new=$(other_than "$old" "${replicas[round % 3]}")
  id=$(eventually_print id_of "$new") paused=$new
  [ $((round % 2)) -ne 0 ] || paused=$old
  spawn pauses keep_pausing "${pids[$paused]}"
  since=$(now_ms)
  check "  a switchover from $old to $new, while $paused pauses" elect_with_cli "$new" "$id" $((epoch + 1))
  timings="$(($(now_ms) - since)) ms"
  end pauses KILL
  kill -s CONT "${pids[$paused]}"
  check '  both others follow it' eventually 120 is_stable
  audit
  echo "round $round, switchover from $old: $((lost - lost_before)) lost; $timings" | tee -a "$work/rounds"
}

keep_pausing() {
  while kill -s STOP "$1"; do
    sleep 1.5
    kill -s CONT "$1"
    sleep "1.$((RANDOM % 10))"
  done
}
