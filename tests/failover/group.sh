# shellcheck shell=bash disable=SC2034,SC2154  # variables of failover-test.sh
# Sourced by failover-test.sh: the group broker-a, its load, and its failover. Its replicas are named by process
# (broker-a-1 to broker-a-3), since the controller assigns ids in order of arrival.

replicas=(broker-a-1 broker-a-2 broker-a-3)
oldest_release=5.1.3
oldest_replica=broker-a-1
# A busy CI machine must not cause a failover by stalling a JVM.
patient=controllerHeartBeatTimeoutMills=30000
acknowledged=0
lost=0

# --- processes

# with_jvm_of REPLICA COMMAND...: sets its release, and the level at which it logs role changes.
with_jvm_of() {
  local classpath=$classpath java_options=("${java_options[@]}" -Dinterop.log=INFO)
  if [ "$1" = "$oldest_replica" ] && [ "$secure" = no ]; then classpath=$(cat "$work/classpath-$oldest_release"); fi
  "${@:2}"
}

# start_replicas CONTROLLERS [SETTING...]
start_replicas() {
  local replica settings=(enableControllerMode=true allAckInSyncStateSet=true "controllerAddr=$1")
  # For the audit, which reads everything from the master.
  settings+=(slaveReadEnable=false maxTransferCountOnMessageInMemory=1000 "${@:2}")
  [ "$secure" = no ] || settings+=(
    'innerClientAuthenticationCredentials={"accessKey":"broker","secretKey":"sesame-broker"}'
    authenticationMetadataProvider=org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider
  )
  pick_replica_ports
  for replica in "${replicas[@]}"; do
    with_jvm_of "$replica" start_broker broker-a "${replica##*-}" "$addresses" "${settings[@]}"
  done
  for replica in "${replicas[@]}"; do await_broker "$replica"; done
}

# All at once, because a broker that is still starting has not bound its ports.
pick_replica_ports() {
  local replica port
  port=$(free_base {1..15})
  for replica in "${replicas[@]}"; do
    broker_port["$replica"]=$((port + 2))
    port=$((port + 4))
  done
}

# Keeps the settings file, which `mqadmin updateBrokerConfig` may have changed.
restart_replica() {
  with_jvm_of "$1" spawn "$1" run_java "$1" org.apache.rocketmq.broker.BrokerStartup -c "$work/$1/broker.conf"
}

address_of() { echo "127.0.0.1:${broker_port[$1]}"; }

replica_at() {
  local replica
  for replica in "${replicas[@]}"; do
    if [ "$(address_of "$replica")" = "$1" ]; then echo "$replica" && return; fi
  done
  return 1
}

# other_than REPLICA...: the first of the remaining ones.
other_than() {
  local replica
  for replica in "${replicas[@]}"; do
    if [[ " $* " != *" $replica "* ]]; then echo "$replica" && return; fi
  done
}

# --- the controller's view

controller() { "$BIN" controller "$@" --addr "$addresses"; }

# Prints `controller status`, and records its epochs.
group_status() {
  local status
  status=$(controller status broker-a) || return
  awk '$1 == "broker-a" { print $2, $3; exit }' <<<"$status" >>"$work/epochs"
  echo "$status"
}

# of_replicas PROGRAM: runs awk on the rows of the status, whose columns have names.
of_replicas() {
  group_status | awk '$1 != "broker-a" { next }
    { epoch = $2; set_epoch = $3; id = $4; address = $5; is_master = $6 == "master"; in_set = $7 == "yes"; alive = $8 == "yes" }
    '"$1"
}

master() { replica_at "$(of_replicas 'is_master { print address }')"; }

id_of() { of_replicas "address == \"$(address_of "$1")\" { print id }"; }

master_epoch() { of_replicas 'END { print epoch }'; }

set_epoch() { of_replicas 'END { print set_epoch }'; }

# has_in_sync COUNT: at least so many living replicas are in the SyncStateSet.
has_in_sync() { of_replicas "{ print; count += in_set && alive } END { exit count < $1 }"; }

has_master_other_than() { of_replicas "{ print } is_master && address != \"$(address_of "$1")\" { ok = 1 } END { exit !ok }"; }

epochs_never_decreased() {
  uniq "$work/epochs" | awk '{ print } $1 < master || $2 < set { bad = 1 } { master = $1; set = $2 } END { exit bad || NR < 2 }'
}

# routes_to REPLICA [NODE...]: it is the master in the route of these nodes, or of all.
routes_to() {
  local one nodes=("${@:2}") signed=()
  [ "$secure" = no ] || signed=(--access-key client --secret-key-file "$work/client.secret")
  [ $# -gt 1 ] || nodes=("${address[@]}")
  for one in "${nodes[@]}"; do
    prints "\"0\": ?\"$(address_of "$1")\"" "$BIN" route Ledger --json --no-discover --addr "$one" "${signed[@]}" || return 1
  done
}

# A 5.5.0 master drops a slave before the controller agrees, so its death just then can lose messages. Messages that
# are acknowledged while the full set does not change show that it is not doing so.
is_stable() {
  local before
  before=$(set_epoch) && has_in_sync 3 && client ledger-await 20 && [ "$(set_epoch)" = "$before" ]
}

# --- messages

# all_have FILE KEY
all_have() {
  local replica
  for replica in "${replicas[@]}"; do grep -q "\"$2\"" "$work/$replica/store/config/$1" || return 1; done
}

# Slaves copy topics only every ten seconds. One that is elected sooner would lack the topic.
all_have_the_topic() { all_have topics.json Ledger; }

start_load() {
  check 'a topic is created' soon create_topic Ledger
  client ledger-start Ledger
  check '  messages are acknowledged' client ledger-await 20
  check '  the slaves copy the topic' eventually 60 all_have_the_topic
  go_on
}

# Updates the totals $acknowledged and $lost.
audit() {
  local lost_before=$lost report
  report=$(client ledger-audit) || die "the audit failed: $report"
  read -r _ acknowledged _ lost <<<"${report##*$'\n'}"
  check "  the master has all acknowledged messages ($acknowledged so far)" prints " lost $lost_before\$" echo "$report"
}

# --- failover

# await_successor OLD SINCE_MS [NODE...]: follows a failover at these nodes, and describes it in $timings. The steps are
# polled in turn, so the times are upper bounds.
await_successor() {
  local old=$1 since=$2 new
  check '  another replica is elected' eventually 60 has_master_other_than "$old"
  timings="elected $(($(now_ms) - since)) ms"
  new=$(eventually_print master)
  check "  the route leads to $new" eventually 60 routes_to "$new" "${@:3}"
  timings+=", route $(($(now_ms) - since)) ms"
  check '  a second copy is in sync' eventually 90 has_in_sync 2
  timings+=", second copy $(($(now_ms) - since)) ms"
  check '  messages are acknowledged again' client ledger-await 2
}

# eventually_print COMMAND...: the output of a query, which fails while the nodes elect a leader.
eventually_print() {
  local output deadline=$((SECONDS + 60))
  until output=$("$@" 2>/dev/null); do
    [ "$SECONDS" -lt "$deadline" ] || die "'$*' keeps failing: $("$@" 2>&1)"
    sleep 0.1
  done
  echo "$output"
}

# Leaves the name of the dead replica in $killed.
check_killed_master() {
  local since
  check 'the SyncStateSet is full and stable' eventually 120 is_stable
  go_on
  killed=$(eventually_print master)
  echo "       kill -9 of the master, $killed"
  since=$(now_ms)
  end "$killed" KILL
  await_successor "$killed" "$since"
  echo "       $timings"
  audit
  go_on
}
