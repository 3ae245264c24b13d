# shellcheck shell=bash disable=SC2034,SC2154  # variables of failover-test.sh
# Sourced by failover-test.sh: "Restart brokers" of docs/broker-maintenance.md, as printed.

# follow_section TITLE: runs its shell commands here, since only this shell can restart its children.
follow_section() {
  local NAMESRV_ADDR=$addresses runbook_deadline=$((SECONDS + 900))
  export NAMESRV_ADDR
  eval "$(awk -v title="### $1" '/^##+ / { found = $0 == title } /^```/ { code = /sh$/; next } found && code' \
    "$repository/docs/broker-maintenance.md")"
}

raft-namesrv() {
  [ "$SECONDS" -lt "$runbook_deadline" ] || { echo "the runbook hangs at: $*" >&2 && kill "$$"; }
  "$BIN" "$@"
}

# The one function that the page leaves to its reader. Like systemctl, it does not wait for the start.
broker_service() {
  local process replicas=("${!broker_port[@]}")
  process=$(replica_at "$2")
  if [ "$1" = stop ]; then
    end "$process"
  else
    if is_drained "${process%-*}"; then echo "$process" >>"$work/started-drained"; fi
    restart_replica "$process"
    echo "$process" >>"$work/restarted"
  fi
}

# A dry run also knows the drain of a name that has no registered broker.
is_drained() { "$BIN" brokers undrain "$1" --dry-run --json 2>/dev/null | jq -e .changed >/dev/null; }

# EMQX keeps the permission that a master has when it appears in the route.
only_the_slave_started_drained() { diff "$work/started-drained" - <<<broker-a-1; }

each_restarted_once() { diff <(sort "$work/restarted") <(printf '%s\n' "${!broker_port[@]}" | sort); }

check_rolling_replicas() {
  check 'three replicas are in sync' eventually 120 has_in_sync 3
  follow_section Prepare
  follow_section 'Groups in controller mode'
  check 'the runbook has restarted every replica' each_restarted_once
  check '  and all are in sync again' eventually 120 has_in_sync 3
}

check_rolling_plain() {
  local name replicas=(broker-a-{0,1} broker-b-0)
  pick_replica_ports
  for name in "${replicas[@]}"; do
    # A busy machine must not make a broker refuse sends.
    start_broker "${name%-*}" "${name##*-}" "$addresses" brokerFastFailureEnable=false osPageCacheBusyTimeOutMills=60000
  done
  for name in "${replicas[@]}"; do await_broker "$name"; done
  check 'two plain groups have registered' have_registered broker-{a,b}-0
  check '  and have the topics' create_pulse_topics java5 async go
  for name in java5 async go; do start_pulse "$name"; done
  check 'all producers send' all_send
  go_on
  rolling_since=$(now_ms)
  follow_section Prepare
  follow_section 'Plain groups'
  check 'the runbook has restarted every broker' each_restarted_once
  check '  no master came back drained' only_the_slave_started_drained
  check '  all producers still send' all_send
  check '  no send has failed' none_failed_since "$rolling_since"
  check '  every message was received' pulses complete
}
