# shellcheck shell=bash disable=SC2154  # variables of interop.sh
# Sourced by interop.sh: a running cluster is secured and its secrets are rotated, by the steps of docs/security.md.

check_securing() {
  [ "$nameserver" = ours ] || die "Java's nameserver checks no signatures"
  start_nameservers
  start_client
  start_broker broker-a 0 "$addresses"
  start_broker broker-b 0 "$addresses"
  await_broker broker-a-0
  await_broker broker-b-0
  check 'both brokers register' soon prints 'broker-a.*broker-b' broker_names
  # Each Java run has a new consumer group. A drain would wait for the last one, if its topic got further messages.
  local round=0 topic
  for topic in FlowJava1 FlowJava2 FlowJava3 FlowGo; do check "mqadmin creates $topic" soon create_topic "$topic"; done
  go_on

  start_flows
  check 'the brokers get a user' save_token broker users put broker --role broker
  check '  the operator' save_token admin users put admin --role admin
  check '  and so do the clients' save_token client users put client --role client
  check 'the broker would be refused' eventually 60 prints ' broker .*would be refused' over_http clients --refused
  check '  so enforcement is not switched on' names_the_broker settings set aclMode enforce

  restart_with_tokens
  check 'nobody would be refused any more' eventually 120 prints '^2$' count_lines over_http clients --refused --since 35s
  check '  so enforcement is switched on' over_http settings set aclMode enforce
  check 'the brokers get a second secret' save_token broker users rotate broker
  check '  and so do the clients' save_token client users rotate client
  check "the broker's first secret is not revoked" names_the_broker users rotate broker --finish
  check '  and a dry run lists the clients of theirs' prints 'client \(secret 1\) +GO ' over_http users rotate client --finish --dry-run
  await_next_calls

  restart_with_tokens
  check 'both rotations are finished' over_http users rotate broker --finish
  check '  without force' over_http users rotate client --finish
  await_next_calls
  stop_flows
  check 'no request was refused' prints '^0$' count_refused

  check "the broker's user is deleted by force" over_http users delete broker --force
  check '  and the broker is marked' eventually 60 prints 'broker-a .*refused \(User:broker is not found' over_http brokers --token-file "$work/client.token"
}

# save_token USER COMMAND...
save_token() { (umask 077 && over_http "${@:2}" >"$work/$1.token"); }

as_admin() { "$BIN" "$@" --addr "$addresses" --token-file "$work/admin.token"; }

broker_names() { over_http brokers | xargs; }

names_the_broker() {
  local said
  ! said=$(over_http "$@" 2>&1) && echo "$said" && [[ $said == *'broker-a at '* ]]
}

count_refused() { over_http clients --refused --json | jq '[.items[] | select(.lastRefusal.verdict == "refused")] | length'; }

start_flows() {
  round=$((round + 1))
  check 'messages flow between Java clients' client traffic-start "FlowJava$round"
  start_go_traffic FlowGo
  check '  and between Go clients' go_traffic_flows
}

stop_flows() {
  check 'no Java message was lost, no send failed' client traffic-stop
  end client
  stop_go_traffic
  check 'no Go message was lost' go_traffic_is_complete
}

# The brokers are restarted while messages flow.
restart_with_tokens() {
  local name
  for name in broker-a broker-b; do
    check "$name is drained" as_admin brokers drain "$name" --wait 3m
    end "$name-0"
    start_signing_broker "$name" 0 "$(cut -d : -f 2- "$work/broker.token")"
    await_broker "$name-0"
    check '  restarted with its token, and undrained' as_admin brokers undrain "$name"
  done
  stop_flows
  CLIENT_SECRET=$(cut -d : -f 2- "$work/client.token")
  export CLIENT_SECRET
  start_client
  start_flows
}

# Brokers and clients call every 30 s, so only then can a change have hurt them.
await_next_calls() {
  local since
  since=$(now_ms)
  check 'the broker and both clients call again' eventually 90 have_called_since "$since"
}

have_called_since() {
  over_http clients --json | jq -e --argjson since "$1" \
    '[.items[] | select(.lastUnixMs > $since) | "\(.user) \(.language)"] | contains(["broker JAVA", "client JAVA", "client GO"])'
}
