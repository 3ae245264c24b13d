#!/usr/bin/env bash
# Tests the metrics, and the alert rules and the dashboard of deploy/monitoring, with promtool and a real Prometheus that
# scrapes three nodes.
#   scripts/monitoring-test.sh [--help]
# Needs: scripts/install-build-deps.sh monitoring. BIN names the server's binary (default: the release build).
# The last line is 'N passed, N failed'; the exit code is 1 if any failed, and then data and logs stay.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  ?*) die "unknown argument $1; see --help" ;;
esac
binary
. "$repository/tests/environments/test-cluster.sh"
monitoring=$repository/deploy/monitoring

http() { echo "127.0.0.1:$((base_port + 199 + $1))"; }
fetch() { curl --silent --show-error --fail --noproxy '*' --max-time 20 "$@"; }
metrics_are_clean() { fetch "http://$(http "$1")/metrics" | promtool check metrics; }

each_alert_has_a_test() {
  diff <(sed -n 's/^ *- alert: //p' "$monitoring/alerts.yml" | sort) \
    <(sed -n 's/^ *- name: //p' "$monitoring/alerts.test.yml" | sort)
}

start_prometheus() {
  prometheus=127.0.0.1:$(free_base)
  cat >"$work/prometheus.yml" <<END
global: {scrape_interval: 2s, evaluation_interval: 2s}
rule_files: ["$monitoring/alerts.yml"]
scrape_configs:
  - job_name: raft-namesrv
    static_configs: [{targets: ["$(http 1)", "$(http 2)", "$(http 3)"]}]
END
  spawn prometheus prometheus --config.file "$work/prometheus.yml" --storage.tsdb.path "$work/tsdb" \
    --web.listen-address "$prometheus"
}

# A quantile of nothing is NaN, which draws nothing.
has_data() {
  fetch "http://$prometheus/api/v1/query" --data-urlencode "query=$1" | jq -e 'any(.data.result[]; .value[1] != "NaN")'
}

# Reads queries, one a line; names those that give no data within a minute.
all_have_data() {
  local query count=0 status=0 deadline=$((SECONDS + 60))
  while read -r query; do
    count=$((count + 1))
    wait_until $((deadline - SECONDS)) has_data "$query" || { echo "no data: $query"; status=1; }
  done
  [ "$count" -gt 0 ] && return "$status"
}

# With the values that Grafana puts in.
dashboard_queries() {
  jq -r '.panels[].targets[]?.expr | gsub("\\$job"; "raft-namesrv") | gsub("\\$__rate_interval"; "2m")' \
    "$monitoring/dashboard.json"
}

# The tests of the rules make their series up, so they would not notice a metric that was renamed.
named_metrics() { grep -ohE 'rocketmq_namesrv_[a-z_]+' "$monitoring"/* "$repository/docs/monitoring.md" | sort -u; }

check 'the rules are valid' promtool check rules "$monitoring/alerts.yml"
check 'each alert has a test' each_alert_has_a_test
check 'each alert fires when it should' promtool test rules "$monitoring/alerts.test.yml"

echo snapshotEntries=20 >"$work/node.properties"
export NODE_ARGS="-c $work/node.properties"
start_nodes
start_prometheus
spawn play "$BIN" play --addr "$addresses" --brokers 3 --topics 20 --period 2 --change-every-ms 200
check 'a topic has a route' wait_until 60 "$BIN" route play-topic-0 --addr "$(address 1)"
"$BIN" route no-such-topic --addr "$addresses" >/dev/null 2>&1 || true
check 'Prometheus scrapes three nodes' wait_until 60 has_data 'sum(up) == 3'
check "all $(dashboard_queries | wc -l) queries of the dashboard give data" all_have_data < <(dashboard_queries)
check 'the metrics that rules and docs name exist' all_have_data < <(named_metrics)
for node in 1 2 3; do
  check "promtool accepts names and help at node $node" metrics_are_clean "$node"
done
check 'a healthy cluster has no critical alert' wait_until 60 has_data 'absent(ALERTS{severity="critical"})'
backup_alert='ALERTS{alertname="NamesrvBackupTooOld"}'
check '  and none for backups, since it takes none' has_data "absent($backup_alert)"
check 'a scheduled backup fails' prints 'cannot write' "$BIN" backup --dir "$work/no/such" --alert-after 3h --addr "$addresses"
check '  which sets its alert off' wait_until 60 has_data "$backup_alert"
check '  the next one succeeds' "$BIN" backup --dir "$work/backups" --alert-after 3h --addr "$addresses"
check '  which clears it' wait_until 60 has_data "absent($backup_alert)"
for node in 1 2 3; do
  nodes stop "$node" >/dev/null
  nodes start "$node" >/dev/null
done
check 'no alert of a node outlasts a rolling restart' wait_until 60 has_data \
  'sum(max_over_time(rocketmq_namesrv_alerts[10s])) == 0 and sum(min_over_time(up[10s])) == 3'
truncate --size 0 "$work"/nodes/3/log/*.log
check 'an emptied log sets an alert off' wait_until 60 has_data 'ALERTS{alertname="NamesrvAlert",code="disk"}'
check '  until it is acknowledged' "$BIN" alerts ack disk-3 --for 1h --addr "$addresses"
check '  which clears it' wait_until 60 has_data 'absent(ALERTS{alertname="NamesrvAlert",code="disk"})'
nodes kill 2
nodes kill 3
check 'two dead nodes set the alerts off' all_have_data \
  < <(printf 'ALERTS{alertname="Namesrv%s"}\n' Down InsufficientMembers NoLeader)
summary
