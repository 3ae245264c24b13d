# shellcheck shell=bash disable=SC2034,SC2154  # variables of failover-test.sh
# Sourced by failover-test.sh: what the mix checks with RocketMQ's default settings for replication and flushing.

default_settings=(allAckInSyncStateSet=false minInSyncReplicas=1 inSyncReplicas=1 flushDiskType=ASYNC_FLUSH haSendHeartbeatInterval=5000)
# An upper bound for a stored message of the ledger. A slave's log can end inside one.
message_bytes=400

# The problems in docs/runbooks/repair-group.md that need an operator although all replicas are running.
is_listed_wait() { [[ "$1" =~ ^(log-lost|role-not-taken)$ ]]; }

# The group must take messages without the replica $kept_down, unless no other is in its set. Then starts that replica.
await_failover() {
  local id
  id=$(eventually_print id_of "$kept_down")
  # A restarted member waits for the missing one for 60 s.
  wait_until 90 is_failover_over "$id" || true
  if has_live_master; then
    check "  sends resume while $kept_down is down" client ledger-await 2
    count 'groups that worked without a killed broker'
  else
    group_status
    check "  there is no master, but $kept_down had no slave in its set" was_left_alone "$id"
    count 'waits for a master that was alone in its set'
  fi
  go_on
  restart_replica "$kept_down"
  kept_down=
}

has_live_master() { of_replicas "is_master && alive && address != \"$(address_of "$kept_down")\" { ok = 1 } END { exit !ok }"; }

is_failover_over() { has_live_master || { prints no-in-sync-replica controller status broker-a --json && was_left_alone "$1"; }; }

# was_left_alone ID: the set was that replica alone after its election, or at a broker's request. The nodes' own changes have no peer.
was_left_alone() {
  local last
  last=$(eventually_print "$BIN" why broker-a --json --limit 500 --addr "$addresses" | jq -r '[.records[]
    | select((.what | test("elected master")) or (.what | test("the SyncStateSet is")) and (.peer // "") != "")]
    | max_by(.revision).what')
  echo "$last"
  [[ "$last" =~ replica\ $1\ at.*elected\ master|SyncStateSet\ is\ $1($|\ \() ]]
}

# excuse_with_defaults REPORT: a message may be lost only if it lies beyond the log with which a replica has won.
excuse_with_defaults() {
  local lowest line
  lowest=$(awk '$1 == "lowest" { print $NF }' <<<"$1")
  while read -r line; do
    [[ "$line" =~ replica\ ([0-9]+)\ at.*elected\ master ]] || continue
    [[ "$line" =~ \ ${BASH_REMATCH[1]}\ \(epoch\ -?[0-9]+,\ offset\ ([0-9]+) ]] || continue
    if [ $((lowest + message_bytes)) -gt "${BASH_REMATCH[1]}" ]; then
      echo 'a winner had not stored them'
      return
    fi
  done <"$work/decisions"
}
