# shellcheck shell=bash disable=SC2154  # variables of failover-test.sh
# Sourced by failover-test.sh: docs/runbooks/move-controller.md, for a stand-alone Java controller.

check_import() {
  local master slave epoch
  java_controller=127.0.0.1:$(free_base)
  start_java_controller 0 "$java_controller"
  start_replicas "$java_controller" "$patient"
  check "three brokers are in sync at Java's controller" eventually 120 java_has_in_sync 3
  go_on
  start_load
  fail_over_with_java
  copy_the_state
  master=$(eventually_print master) epoch=$(eventually_print master_epoch)
  slave=$killed
  [ "$slave" != "$master" ] || slave=$(other_than "$master")
  move_the_brokers "$slave"
  check "  $master is still the master" prints "^$master\$" eventually_print master
  check "  in epoch $epoch" prints "^$epoch\$" eventually_print master_epoch
  audit
  check_killed_master
  check '  in the next epoch' prints "^$((epoch + 1))\$" eventually_print master_epoch
}

# start_java_controller NUMBER ADDRESSES: they are numbered from 0.
start_java_controller() {
  local name=controller-$1 home=$work/controller-$1 peers java_options=("${java_options[@]}" --add-opens=java.base/java.lang=ALL-UNNAMED)
  peers=$(tr ';' '\n' <<<"$2" | awk '{ print "n" NR - 1 "-" $0 }' | paste -sd ';')
  mkdir -p "$home"
  printf '%s\n' bindAddress=127.0.0.1 "rocketmqHome=$home" "controllerStorePath=$home/store" mappedFileSize=16777216 \
    controllerDLegerGroup=interop "controllerDLegerPeers=$peers" "controllerDLegerSelfId=n$1" >"$home/controller.conf"
  spawn "$name" run_java "$name" org.apache.rocketmq.controller.ControllerStartup -c "$home/controller.conf"
  wait_until 60 booted "$name" || die "Java's controller does not start: $(tail -n 5 "$work/$name.out")"
}

java_status() { admin "$1" getSyncStateSet -a "$java_controller" -b broker-a; }

java_has_in_sync() { java_status "#SyncStateSetNums.$1"; }

# java_shows FIELD: not a pipeline, since that has no access to the client's coprocess.
java_shows() { awk -v field="#$1" '$1 == field { print $2 }' <<<"$(java_status "#$1")"; }

java_master() { replica_at "$(java_shows MasterAddr)"; }

java_master_is_not() {
  local master
  master=$(java_master) && [ "$master" != "$1" ]
}

# The producer pauses, so that a loss cannot be blamed on Java's controller.
fail_over_with_java() {
  killed=$(eventually_print java_master)
  client ledger-pause
  end "$killed" KILL
  check "Java's controller replaces a killed master" eventually 90 java_master_is_not "$killed"
  restart_replica "$killed"
  check '  which returns as a slave' eventually 120 java_has_in_sync 3
  client ledger-resume
  check '  messages are acknowledged again' client ledger-await 20
  go_on
}

# import RESULT [FLAG...]
import() { prints "broker-a .* $1" controller import --from "$java_controller" "${@:2}"; }

# Java's epochs become the first entry of the record that must never decrease.
is_copied() {
  echo "$(java_shows MasterEpoch) $(java_shows SyncStateSetEpoch)" >"$work/epochs"
  import '(imported|unchanged)' && import unchanged && has_set_of_three && [ "$(uniq "$work/epochs" | wc -l)" = 1 ]
}

has_set_of_three() { of_replicas '{ print; count += in_set } END { exit count != 3 }'; }

copy_the_state() {
  check 'the controller is switched on' soon "$BIN" settings set enableControllerInNamesrv true --addr "$addresses"
  check 'a dry run shows the group' soon import 'would be imported' --dry-run
  check '  and imports nothing' prints 'no group named broker-a' controller status broker-a
  check "the import copies Java's epochs and SyncStateSet" eventually 60 is_copied
  go_on
  end controller-0 KILL
  check "  after Java's controller has stopped, messages are acknowledged" client ledger-await 20
  check '  the master agrees about the set' soon admin '#SlaveNum.2' haStatus -c InteropCluster
  check '  failover is suspended' soon prints 'no failover until the master' group_status
}

has_failover() { has_in_sync 3 && ! prints '^broker-a: ' group_status; }

# move_the_brokers SLAVE: that one is restarted; the others reread controllerAddr within two minutes.
move_the_brokers() {
  check 'all brokers get the new controllerAddr' soon \
    says_all '(update broker config success.*){3}' updateBrokerConfig -c InteropCluster -a true -k controllerAddr -v "$addresses"
  end "$1" KILL
  restart_replica "$1"
  check "  $1, a slave, moves when it is restarted" eventually 120 \
    of_replicas "{ print } address == \"$(address_of "$1")\" && alive { ok = 1 } END { exit !ok }"
  check '  the others move by themselves, and failover resumes' wait_for_failover
  go_on
}

# Polls slowly, since this takes up to two minutes.
wait_for_failover() {
  local deadline=$((SECONDS + 200))
  until has_failover >/dev/null 2>&1 || [ "$SECONDS" -ge "$deadline" ]; do sleep 1; done
  eventually 60 has_failover
}
