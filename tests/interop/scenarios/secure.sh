# shellcheck shell=bash disable=SC2154  # variables of interop.sh
# Sourced by interop.sh: TLS with certificates at both ends, and signed requests, as docs/security.md sets them up.

check_secure() {
  [ "$nameserver" = ours ] || die "Java's nameserver checks no signatures"
  start_secured_nodes
  start_client
  start_signing_broker broker-a 0 sesame-broker
  await_broker broker-a-0
  check_secured_traffic
  check_secured_notice
  check 'nothing was refused so far' prints '^1$' count_lines refusals
  check 'clients lists the brokers' prints 'broker \(secret 1\) +JAVA [45][.0-9]+ +broker ' over_http clients --user broker
  check '  the Go client of a topic' prints 'client \(secret 1\) +GO ' over_http clients --topic FlowGo
  check '  Java clients' prints 'client \(secret 1\) +JAVA [45][.0-9]+ +client +[1-9]' over_http clients
  check '  and mqadmin' prints 'admin \(secret 1\) +JAVA ' over_http clients
  check_forgeries
  check 'status needs no credentials' soon "$BIN" status --addr "${address[0]}"
}

# issue NAME: replaces the certificate and the encrypted key that nodes, brokers and clients use.
issue() {
  openssl req -x509 -newkey rsa:2048 -CA "$work/ca.pem" -CAkey "$work/ca.key" -subj "/CN=$1" -noenc -keyout "$work/plain.key" \
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE -out "$work/own.pem" \
    && openssl pkcs8 -topk8 -v2 aes-256-cbc -in "$work/plain.key" -passout pass:server -out "$work/own.key"
}

# Starts nodes that require TLS and signatures, and configures the clients and mqadmin for them.
start_secured_nodes() {
  local side role
  check 'an authority is made' openssl req -x509 -newkey rsa:2048 -noenc -subj /CN=ca -keyout "$work/ca.key" -out "$work/ca.pem"
  check '  and a certificate' issue first
  {
    printf 'tls.%s\n' test.mode.enable=false server.need.client.auth=require server.authClient=true client.authServer=true
    for side in server client; do
      printf "tls.$side.%s\n" "certPath=$work/own.pem" "keyPath=$work/own.key" keyPassword=server "trustCertPath=$work/ca.pem"
    done
  } >"$work/tls.properties"
  export RAFT_NAMESRV_TLS_CONFIG_FILE=$work/tls.properties RAFT_NAMESRV_TLS_ENABLE=true RAFT_NAMESRV_ACL_MODE=enforce
  export RAFT_NAMESRV_TLS_SERVER_MODE=permissive
  export RAFT_NAMESRV_PEER_SECRET=only-for-this-test RAFT_NAMESRV_NOTIFY_MIN_BROKER_ID_CHANGED=true
  start_nameservers
  for role in admin broker client; do
    echo "sesame-$role" >"$work/$role.secret"
    check "user $role is added" soon over_http users put "$role" --role "$role" --secret-from "$work/$role.secret"
  done
  go_on
  export CLIENT_SECRET=sesame-client
  java_options+=(-Dtls.enable=true -Dtls.server.mode=permissive "-Dtls.config.file=$work/tls.properties")
  mqadmin_signs admin sesame-admin
}

over_http() { "$BIN" "$@" --http "127.0.0.1:$((base_port + 200))"; }

refusals() { over_http why --refused --limit 1000; }

count_lines() { "$@" | tee /dev/stderr | wc -l; }

# start_signing_broker NAME ID SECRET
start_signing_broker() {
  start_broker "$1" "$2" "$addresses" "innerClientAuthenticationCredentials={\"accessKey\":\"broker\",\"secretKey\":\"$3\"}" \
    enableSlaveActingMaster=true \
    authenticationMetadataProvider=org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider
}

# mqadmin_signs USER SECRET
mqadmin_signs() {
  mkdir -p "$work/client/conf"
  printf 'accessKey: %s\nsecretKey: %s\n' "$1" "$2" >"$work/client/conf/tools.yml"
}

# all_show NAME [OPTION...]: the certificate of each node, as OpenSSL verifies it.
all_show() {
  local one
  for one in "${address[@]}"; do
    prints "Peer certificate: CN ?= ?$1" openssl s_client -brief -connect "$one" -CAfile "$work/ca.pem" -verify_return_error \
      -cert "$work/own.pem" -key "$work/plain.key" "${@:2}" </dev/null || return 1
  done
}

check_secured_traffic() {
  check 'mqadmin creates a topic for Java' soon create_topic FlowJava
  check '  and one for Go' create_topic FlowGo
  check 'every node has the routes' soon every_node '"readQueueNums":4' topicRoute -t FlowGo
  check '  over TLS' has_counted tls_connections_total $((base_port + 200))
  check '  and knows who registered them' prints 'broker@127' over_http why FlowGo
  check 'mqadmin changes a key' admin 'success' updateKvConfig -s NS -k K -v V
  check '  and a setting' admin 'success' updateNamesrvConfig -k waitSecondsForService -v 46
  check 'messages flow between Java clients, with TLS' client traffic-start FlowJava
  start_go_traffic FlowGo
  check '  and between Go clients, without' go_traffic_flows
  check 'the nodes show the first certificate, by TLS 1.2 too' all_show first -tls1_2
  check 'it is replaced' issue second
  check '  and the nodes show the second' soon all_show second
  check '  to a new producer too' client produce FlowJava 5
  check 'no Java message was lost, no send failed' client traffic-stop
  stop_go_traffic
  check 'no Go message was lost' go_traffic_is_complete
}

check_secured_notice() {
  local java_options=("${java_options[@]}" -Dtls.server.mode=enforcing)
  start_signing_broker broker-a 1 sesame-broker
  await_broker broker-a-1
  check 'a slave that takes only TLS registers' soon each_node "1:\"127" topicRoute -t FlowGo
  end broker-a-0 KILL
  check '  and gets the notice that its master is gone' notices_become 1 broker-a-1
}

check_forgeries() {
  start_signing_broker broker-forged 0 a-wrong-secret
  mqadmin_signs admin a-wrong-secret
  check 'mqadmin with a wrong secret is refused' refused 'CODE: 16 .*check signature failed' deleteKvConfig -s NS -k K
  mqadmin_signs client sesame-client
  check '  as a client too' refused 'CODE: 16 .*has no permission' deleteKvConfig -s NS -k K
  rm "$work/client/conf/tools.yml"
  check '  and unsigned' refused 'CODE: 16 .*username cannot be null' topicRoute -t FlowGo
  CLIENT_SECRET=a-wrong-secret go_client produce FlowGo 1 >/dev/null 2>&1 || true
  check 'a Go client with a wrong secret is refused' prints 'client\? .* 105 +FlowGo .*signature does not match' refusals
  check "a recorded look-up of that client passes again, but not for another topic or as a deletion" prints '^0 16 16$' \
    python3 "$interop/replay_signed.py" "${address[0]}" "$work/go-client" FlowGo
  check 'a broker with a wrong secret is refused' eventually 60 prints 'broker\? .* 103 +broker-forged .*signature does not match' refusals
  check '  which is not in the table' prints 'no record of' over_http why broker-forged
}
