# shellcheck shell=bash disable=SC2034,SC2154  # variables of failover-test.sh
# Sourced by failover-test.sh: the faults of `mix.sh`. Each returns at once, and schedules its own end.

fault_kinds=(kill_replica kill_replica pause_replica pause_replica kill_node pause_node restart_proxy restart_proxy hang_proxy
  delay_notices break_replication break_replication start_switchover start_switchover switch_and_back lag_and_kill_master)

# --- dice of their own, because other functions use $RANDOM

seed_dice() { dice=$(cksum <<<"$seed $1" | cut -d ' ' -f 1); }

# roll N: sets $rolled to a number below N.
roll() {
  dice=$(((dice * 1103515245 + 12345) % 2147483648))
  rolled=$((dice / 65536 % $1))
}

# --- time

# The commands that end the faults, each after the time at which it is due.
declare -A endings=()

# later KEY MS COMMAND...
later() { endings[$1]="$(($(now_ms) + $2)) ${*:3}"; }

# pass_time MS: runs the commands that become due.
pass_time() {
  local until=$(($(now_ms) + $1)) key words
  while :; do
    for key in "${!endings[@]}"; do
      read -ra words <<<"${endings[$key]}"
      if [ "${words[0]}" -le "$(now_ms)" ]; then
        unset "endings[$key]"
        "${words[@]:1}"
      fi
    done
    [ "$(now_ms)" -lt "$until" ] || return 0
    sleep 0.05
  done
}

end_faults() {
  local replica
  while [ "${#endings[@]}" -gt 0 ]; do pass_time 100; done
  await_command
  # A broker that has no role yet does not count as booted, so that is left to the checks.
  for replica in "${replicas[@]}"; do
    [ "$replica" = "$kept_down" ] || wait_until 120 port_open $((${broker_port["$replica"]} + 1))
  done
}

# Sets $lasts, in ms. Half of the faults are shorter than a request's timeout, and some are longer than a master's.
# An argument names the kind of fault.
inject_random_fault() {
  local kind lasts choice
  roll "${#fault_kinds[@]}" && kind=${1:-${fault_kinds[rolled]}}
  roll 2 && lasts=$((rolled ? 3000 : 14000))
  roll "$lasts" && lasts=$((rolled + 100))
  roll 100 && choice=$rolled
  "$kind"
}

# note_fault KIND [WHO]
note_fault() {
  count "faults: $1"
  faults+=" $1${2:+ $2} for $lasts ms,"
}

# --- replicas

# Sets $victim, which is the master in two cases of three.
pick_replica() {
  victim=$(master 2>/dev/null) || victim=$deposable
  [ $((choice % 3)) -ne 0 ] || victim=$(other_than "$victim")
}

# Fails if that replica has a fault already.
pick_victim() {
  pick_replica
  [ -z "${endings[$victim]:-}" ] && [ "$victim" != "$kept_down" ] && replica_faults=$((replica_faults + 1))
}

kill_replica() {
  pick_victim || return 0
  note_fault 'killed broker' "$victim"
  kill_victim
}

# With the defaults, every other victim stays down until `await_failover`, because a master's return would hide that its group waited for it.
kill_victim() {
  suffered["$victim"]+='kill'
  end "$victim" KILL
  if [ "$profile" = defaults ] && [ -z "$kept_down" ] && [ $((choice % 2)) -eq 0 ]; then
    kept_down=$victim
  else
    later "$victim" "$lasts" restart_replica "$victim"
  fi
}

# The slaves get nothing for longer than a heartbeat. The filter outlasts the master, whose kernel would still deliver the rest.
lag_and_kill_master() {
  choice=2 lasts=2000 # the master, which stays down
  pick_victim || return 0
  note_fault 'lagging slaves of a killed master' "$victim"
  lasts=7000 filter "lag_${victim##*-}" "tcp sport $((${broker_port["$victim"]} + 1)) drop"
  pass_time "$lasts"
  kill_victim
}

pause_replica() {
  pick_victim || return 0
  note_fault 'paused broker' "$victim"
  suffered["$victim"]+='pause'
  kill -s STOP "${pids[$victim]}"
  later "$victim" "$lasts" kill -s CONT "${pids[$victim]}"
}

# --- nodes, one at a time

pick_node() {
  [ -z "${endings[node]:-}" ] || return 1
  victim=$(leader 2>/dev/null) || victim=1
  [ $((choice % 3)) -ne 0 ] || victim=$((victim % 3 + 1))
}

kill_node() {
  pick_node || return 0
  note_fault 'killed node' "$victim"
  kill_nameserver "$victim" >/dev/null
  later node "$lasts" start_proxied_node "$victim"
}

pause_node() {
  pick_node || return 0
  note_fault 'paused node' "$victim"
  signal_nameserver "$victim" STOP
  later node "$lasts" signal_nameserver "$victim" CONT
}

# Brokers send their requests to the address that a node advertises.
start_proxied_node() { RAFT_NAMESRV_ADVERTISE_ADDRESS=127.0.0.1:$((proxy_port + $1)) start_nameserver "$1" >/dev/null; }

# --- the proxy between brokers and nodes

start_node_proxy() {
  local node
  proxy_port=$(free_base 1 2 3) proxied=
  printf 'defaults\n mode tcp\n retries 0\n timeout connect 3s\n timeout client 1h\n timeout server 1h\n' >"$work/haproxy.cfg"
  for node in 1 2 3; do
    printf 'listen node%d\n bind 127.0.0.1:%d\n server node %s\n' "$node" $((proxy_port + node)) "${address[node - 1]}" >>"$work/haproxy.cfg"
    proxied+="${proxied:+;}127.0.0.1:$((proxy_port + node))"
    kill_nameserver "$node" >/dev/null
    start_proxied_node "$node"
  done
  start_haproxy
}

restart_proxy() {
  [ -z "${endings[proxy]:-}" ] || return 0
  lasts=$((lasts / 4))
  note_fault 'restarted proxy'
  end haproxy KILL
  later proxy "$lasts" start_haproxy
}

hang_proxy() {
  [ -z "${endings[proxy]:-}" ] || return 0
  note_fault 'hanging proxy'
  kill -s STOP "${pids[haproxy]}"
  later proxy "$lasts" kill -s CONT "${pids[haproxy]}"
}

# --- packets

# filter TABLE RULE: until the fault ends.
filter() {
  nft "add table inet $1; add chain inet $1 input { type filter hook input priority 0; }; insert rule inet $1 input $2"
  later "$1" "$lasts" nft delete table inet "$1"
}

# TCP sends a dropped notice again. Its header starts after 32 bytes of TCP and 8 of the frame, with `{"code":1008`.
delay_notices() {
  pick_replica
  note_fault 'delayed notices' "$victim"
  filter notices "tcp dport ${broker_port[$victim]} @th,320,96 0x7b22636f6465223a31303038 drop"
  # There are none without an election.
  if [ "$choice" -lt 70 ]; then start_switchover; fi
}

# The master's packets are lost at first, so that sends are waiting when the connection is reset.
break_replication() {
  local port
  port=$((broker_port[$(master 2>/dev/null || echo "$deposable")] + 1))
  note_fault 'broken replication'
  suffered[replication]=yes
  filter replication "tcp sport $port drop"
  sleep 0.3
  [ "$choice" -lt 25 ] || filter replication "tcp sport $port reject with tcp reset"
}

# --- switchovers

# Other faults go on meanwhile.
await_command() {
  [ -n "${pids[switchover]:-}" ] || return 0
  until gone "${pids[switchover]}"; do pass_time 50; done
  if wait "${pids[switchover]}"; then count 'switchovers that succeeded'; else count 'switchovers that exited with an error'; fi
  unset 'pids[switchover]'
  cat "$work/switchover.out" >>"$work/commands"
}

# start_switchover [OPTION...]: in every other case, the next fault waits for its end.
start_switchover() {
  await_command
  faults+=" switchover${1:+ back},"
  spawn switchover controller elect broker-a "$@"
  if [ $((choice % 2)) -eq 0 ]; then await_command; fi
}

switch_and_back() {
  local id
  await_command
  id=$(eventually_print of_replicas 'is_master { print id }')
  start_switchover
  [ -z "$id" ] || start_switchover --id "$id"
}
