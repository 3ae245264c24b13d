# shellcheck shell=bash disable=SC2034,SC2154  # variables of failover-test.sh
# Sourced by failover-test.sh: rounds of random faults under load, and the manual's promises for each. `faults.sh` has the faults,
# and `defaults.sh` the promises for RocketMQ's default settings.

declare -A counts=()
count() { counts[$1]=$((${counts[$1]:-0} + ${2:-1})); }

check_mix() {
  local round=0 until name
  replicas=("${replicas[@]:0:replica_count}")
  echo "seed $seed"
  start_mix
  until=$((SECONDS + minutes * 60))
  while [ "$SECONDS" -lt "$until" ]; do play_mix_round $((++round)); done
  echo "seed $seed, $replica_count replicas, $profile profile, $round rounds; sends resumed at most $slowest_ms ms after the faults had ended"
  for name in "${!counts[@]}"; do printf '%7d  %s\n' "${counts[$name]}" "$name"; done | sort -k 2
}

# Brokers reach the nodes through a proxy, and clients directly.
start_mix() {
  local settings=(minInSyncReplicas=2 flushDiskType=SYNC_FLUSH)
  [ "$profile" = recommended ] || settings=("${default_settings[@]}")
  start_node_proxy
  addresses=$proxied start_replicas "$proxied" "${settings[@]}"
  check "$replica_count brokers are in sync" eventually 120 has_in_sync "$replica_count"
  go_on
  start_load
  slowest_ms=0 last_revision=0
  read_decisions
  deposable=$(eventually_print master)
}

# One to three faults, which overlap or follow each other closely. Even a short run has the lagging slaves, as its first round.
play_mix_round() {
  local left since
  # What has happened in this round.
  declare -gA suffered=()
  faults='' replica_faults=0 kept_down=''
  : >"$work/commands"
  seed_dice "$1"
  roll 3
  left=$((rolled + 1))
  if [ "$1" -eq 1 ]; then left=0 && inject_random_fault lag_and_kill_master; fi
  for (( ; left > 0; left--)); do
    inject_random_fault
    roll 4
    pass_time $((rolled * rolled * 400))
  done
  end_faults
  echo "round $1:${faults%,}"
  since=$(now_ms)
  [ -z "$kept_down" ] || await_failover
  await_sends
  slowest_ms=$(($(now_ms) - since > slowest_ms ? $(now_ms) - since : slowest_ms))
  await_full_set
  go_on
  read_decisions
  check '  no running master was deposed' only_faulty_masters_were_deposed
  deposable=$(eventually_print master)
  count elections "$(grep -c 'elected master' "$work/decisions" || true)"
  audit_round
  [ "$checks_failed" -eq 0 ] || cat "$work/decisions" "$work/commands"
  go_on
}

# The ledger waits for 90 s.
await_sends() {
  local problem
  client ledger-await 2 >/dev/null && return
  problem=$(eventually_print controller status broker-a --json | jq -r '.groups[0]
    | .problem.code // if (.syncStateSet | length) < 2 then "single-copy" else empty end')
  check "  sends fail, and the status says why: $problem" test -n "$problem"
  group_status
  [ "$profile" = recommended ] || check '  the manual lists that wait for default settings' is_listed_wait "$problem"
  go_on
  count "stops that the status explained: $problem"
  case "$problem" in
    log-lost | no-in-sync-replica) controller elect broker-a --force >>"$work/commands" 2>&1 ;;
    role-not-taken) restart_now "$(eventually_print master)" ;;
  esac
  await_full_set
  check "  they resume after the manual's repair" client ledger-await 2
}

# The manual advises to restart a slave that stays outside the set.
await_full_set() {
  local replica
  wait_until 45 has_in_sync "$replica_count" && return
  for replica in $(eventually_print of_replicas '!in_set { print address }'); do
    count 'restarts of a slave that did not rejoin'
    restart_now "$(replica_at "$replica")"
  done
  check '  the set is full again' eventually 120 has_in_sync "$replica_count"
}

restart_now() {
  suffered[$1]='kill'
  end "$1" KILL
  restart_replica "$1"
}

# Writes the group's history since the last call to $work/decisions.
read_decisions() {
  eventually_print "$BIN" why broker-a --json --limit 500 --addr "$addresses" >"$work/history"
  jq -r --argjson last "$last_revision" '.records[] | select(.revision > $last) | .what' "$work/history" >"$work/decisions"
  last_revision=$(jq '[.records[].revision] | max' "$work/history")
}

# Follows the round's elections, starting with the master $deposable.
only_faulty_masters_were_deposed() {
  local line
  while read -r line; do
    if [[ "$line" =~ (elected master|no master).in.epoch.[0-9]+:.the.master && -z "${suffered[$deposable]:-}" ]]; then
      echo "$deposable was neither killed nor paused: $line"
      return 1
    fi
    if [[ "$line" =~ at.([0-9.:]+).elected.master ]]; then deposable=$(replica_at "${BASH_REMATCH[1]}"); fi
  done <"$work/decisions"
}

audit_round() {
  local lost_before=$lost report excuse=
  report=$(client ledger-audit) || die "the audit failed: $report"
  read -r _ acknowledged _ lost <<<"${report##*$'\n'}"
  [ "$lost" -gt "$lost_before" ] || excuse=none
  [ "$profile" = recommended ] || excuse=${excuse:-$(excuse_with_defaults "$report")}
  [ "$profile" = defaults ] || excuse=${excuse:-$(excuse_for_loss)}
  [ -n "$excuse" ] || echo "$report"
  check "  $((lost - lost_before)) lost, $acknowledged acknowledged so far; excuse: ${excuse:-missing}" test -n "$excuse"
  [ "$excuse" != none ] || return 0
  count "rounds with a loss: $excuse"
  count "lost messages: $excuse" $((lost - lost_before))
  cat "$work/decisions" "$work/commands" - <<<"$report" | sed 's/^/             /'
}

# Prints who reported a loss, or its cause in docs/controller-losses.md.
excuse_for_loss() {
  if grep -q '; unclean' "$work/decisions"; then
    echo 'the alert unclean-election'
  elif grep -q 'messages can be lost' "$work/commands"; then
    echo 'a warning of the command'
  elif grep -q "elected master.*: the master's heartbeats timed out" "$work/decisions" && [[ "${suffered[*]}" == *pause* ]]; then
    echo 'a master stepped down without a fence'
  elif grep -q 'elected master.*: the master' "$work/decisions" && [[ -n "${suffered[replication]:-}" || "$replica_faults" -gt 1 ]]; then
    echo 'a master dropped a slave, and failed before the nodes heard of it'
  fi
}
