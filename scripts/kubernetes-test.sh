#!/usr/bin/env bash
# The chart on a real Kubernetes of the test's own: names appear late, pods are updated one at a time and change their
# addresses, a volume is lost, the cluster grows, shrinks, is recovered, backed up and restored. Its API server validates the
# plain manifests.
#   scripts/kubernetes-test.sh [--keep | --help]
# --keep  leave the working folder, with all logs
# With IPV6=yes, the cluster has only IPv6 addresses.
# Runs as root and installs what is missing (scripts/install-build-deps.sh containers kubernetes). BIN names the server's
# binary (default: the release build). The last line is 'N passed, N failed'; the exit code is 1 if any failed.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"
. "$repository/tests/environments/containers.sh"
. "$repository/tests/environments/kubernetes.sh"

prepare kubernetes "$@"
chart=deploy/kubernetes/chart
version=$(sed -n 's/^appVersion: "\(.*\)"$/\1/p' "$repository/$chart/Chart.yaml")
manifests=deploy/kubernetes
ours=--selector=app.kubernetes.io/instance=raft-namesrv

cleanup() {
  if [ "$checks_failed" -gt 0 ] && [ -n "${first_process:-}" ]; then
    kubectl events --types Warning | tail -n 15 || true
    kubectl logs "$ours" --prefix --tail 15 || true
  fi
  end namespaces KILL
  end_containers
}
trap cleanup EXIT

# at ORDINAL COMMAND...: a command of the program, in a pod.
at() { kubectl exec "raft-namesrv-$1" -- raft-namesrv "${@:2}"; }

of_pods() { kubectl get pods "$ours" --output "jsonpath={.items[*].$1}"; }

rolled_out() { kubectl rollout status statefulset/raft-namesrv --timeout 240s; }

upgrade() { helm upgrade raft-namesrv "$chart" --reuse-values "$@" && rolled_out; }

members() { at 0 members list --json | jq -r 'map("\(.id)\(if .voter then "" else "(learner)" end)") | join(" ")'; }

voters_are() { eventually 120 prints "^$1\$" members || { kubectl get pods "$ours" --output wide --no-headers; false; }; }

have_the_key() {
  local ordinal
  for ordinal in "$@"; do
    eventually 60 prints '^kept$' at "$ordinal" kv get TEST key || return 1
  done
}

manifests_are_rendered() {
  inside make --silent manifests MANIFESTS="$work" \
    && diff {"$repository/$manifests","$work"}/raft-namesrv.yaml && diff {"$repository/$manifests","$work"}/backup.yaml
}

server_accepts() { kubectl apply --dry-run=server --validate=strict --warnings-as-errors --filename "$1"; }

# with_tag YAML: prints the manifests and the notes.
with_tag() {
  echo "image: {tag: $1}" >"$work/tag.yaml"
  helm install other "$chart" --dry-run=client --values "$work/tag.yaml"
}

has_no_warning() { "$@" >"$work/notes" && ! grep WARNING "$work/notes"; }

user_ids() { helm template "$@" --set backup.enabled=true | sed -nE 's/^ *(runAsUser|runAsGroup|fsGroup)://p' | xargs; }

all_values_are_valid() { helm template other "$chart" --values tests/kubernetes/all-values.yaml | server_accepts -; }

evict() {
  echo "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"raft-namesrv-$1\"}}" \
    | kubectl create --raw "/api/v1/namespaces/default/pods/raft-namesrv-$1/eviction" --filename -
}

lose_volume() { kubectl delete "persistentvolumeclaim/data-raft-namesrv-$1" "pod/raft-namesrv-$1" --timeout 120s; }

# all_addresses_changed OLD
all_addresses_changed() { [ "$(tr ' ' '\n' <<<"$1 $(of_pods status.podIP)" | sort -u | grep -c .)" = 6 ]; }

no_hook_failed() { ! kubectl get events --field-selector reason=FailedPreStopHook --no-headers | grep .; }

remove_fourth() {
  at 0 transfer --to 2
  at 0 members remove "$(members | grep -oE '[0-9]+04\b')"
}

# The schedule is February 30, so that only the test starts jobs.
enable_backups() {
  helm upgrade raft-namesrv "$chart" --reset-then-reuse-values --set 'backup.enabled=true,backup.keep=2,backup.schedule=0 0 30 2 *'
}

# back_up JOB
back_up() {
  kubectl create job "$1" --from cronjob/raft-namesrv-backup && kubectl wait --for condition=Complete "job/$1" --timeout 120s && return
  kubectl logs "job/$1"
  return 1
}

# file_of JOB: the name of the backup that it stored.
file_of() { kubectl logs "job/$1" | sed -n 's|^file .*/||p'; }

# Nothing enforces the policy here, so this only evaluates the selector of its rule for backups.
policy_admits_the_jobs() {
  local selector
  selector=$(kubectl get networkpolicy/raft-namesrv --output json \
    | jq -r '.spec.ingress[2].from[0].podSelector.matchLabels | to_entries | map("\(.key)=\(.value)") | join(",")')
  prints backup-3 kubectl get pods --selector "$selector" --output name
}

fetch_backups() {
  sed 's/data-raft-namesrv-0/raft-namesrv-backup/' "$repository/$manifests/tools-pod.yaml" | kubectl create --filename - \
    && kubectl wait --for condition=Ready pod/raft-namesrv-tools --timeout 120s \
    && kubectl cp raft-namesrv-tools:/var/lib/raft-namesrv/backups "$work/backups"
}

newest_two_are_kept() { diff <(file_of backup-2 && file_of backup-3) <(ls "$work/backups"); }

start_daemon_with_image
start_kubernetes
check 'Kubernetes has the images' load_images
end dockerd
check '  volumes' make_volumes 13
check '  and a machine' eventually 120 kubectl wait --for condition=Ready node/machine
check '  that runs only restricted pods' kubectl label namespace default pod-security.kubernetes.io/{enforce,warn}=restricted
go_on

check 'helm lint accepts the chart' helm lint --strict "$chart"
check '  which refuses a misspelt value' prints 'replica.* not allowed' helm template "$chart" --set replica=5
for tag in 20261229=20261229 1.5=1.5 1.10=1.1 0123456=42798 "0=$version" "no=$version"; do
  written=${tag%=*} rendered=${tag#*=}
  check "  and takes the unquoted tag $written" prints "image: raft-namesrv:$rendered\$" with_tag "$written"
  check '    with a warning' prints "^WARNING: .* raft-namesrv:$rendered\.\$" with_tag "$written"
  check '    but with none in quotes' has_no_warning with_tag "'$written'"
  check '    and unchanged from --set' prints "raft-namesrv:$written\$" helm template "$chart" --set "image.tag=$written"
done
check '  takes a bare off as an aclMode' prints 'value: "off"' helm template "$chart" --values tests/kubernetes/bare-off.yaml
check '    but no other boolean' exits 1 aclMode helm template "$chart" --set settings.aclMode=true
check 'the user can be left to the platform' prints '^$' user_ids "$chart" --set userId=
check '  or changed' prints '^(1000660000 ?){6}$' user_ids "$chart" --values tests/kubernetes/all-values.yaml
check '  and stays if the values of an earlier release lack it' prints '^(9876 ?){6}$' user_ids "$chart" --set userId=null
check '  but is no name' exits 1 userId helm template "$chart" --set userId=root
check 'the API server accepts the chart with all values set' all_values_are_valid
check '  and the plain manifests' server_accepts "$manifests/raft-namesrv.yaml"
check '  also those for backups' server_accepts "$manifests/backup.yaml"
check '  which are what make manifests writes' manifests_are_rendered
check 'before 1.34, the readiness probe spaces an update' prints 'successThreshold: 16$' helm template "$chart" --kube-version 1.33
check '  and from then on minReadySeconds' prints 'minReadySeconds: 30$' helm template "$chart" --kube-version 1.34

check 'the chart installs' helm install raft-namesrv "$chart" --set image.tag=latest,spreadOver=,minReadySeconds=0 \
  --set settings.orderMessageEnable=true
check 'without DNS all pods run' eventually 120 prints '^true true true$' of_pods 'status.containerStatuses[0].started'
go_on
check '  and say what they wait for' eventually 60 prints 'bootstrap' at 0 probe
start_dns
check 'the names appear: all become ready' rolled_out
go_on
check '  with ids from their ordinals' voters_are '1 2 3'
check '  and the setting from the values' prints true at 1 settings get orderMessageEnable
check 'a key is put' eventually 30 at 0 kv put TEST key kept
check 'backup writes a file in a pod' eventually 30 at 0 backup first.backup
check '  which is copied out' kubectl cp raft-namesrv-0:first.backup "$work/first.backup"
check '  whole' "$BIN" backup show "$work/first.backup"
check 'chaos runs in a pod' prints 'faults: 1$' at 1 chaos --faults kill-leader --rounds 1

# No new pod can start, so the first eviction lasts.
kubectl cordon machine >/dev/null
check 'one pod may be evicted' eventually 60 evict 2
check '  a second one may not' prints 'disruption budget' evict 1
check '  two nodes take writes' eventually 30 at 0 kv put TEST other 1
kubectl uncordon machine >/dev/null

check 'the first pod loses its volume' lose_volume 0
check '  and replaces itself under a new id' voters_are '2 3 101'
check '  with the key' have_the_key 0
go_on

old=$(of_pods status.podIP)
check 'an upgrade restarts one pod after the other' upgrade --set 'settings.snapshotEntries=1000000,settings.tls\.server\.authClient=true'
check '  all addresses have changed' all_addresses_changed "$old"
check '  the ids have not' voters_are '2 3 101'
check '  all have the key' have_the_key 0 1 2
check '  and the new setting' prints '^snapshotEntries=1000000$' at 2 serve -p
check '  also one with dots' prints '^tls.server.authClient=true$' at 2 serve -p
check '  each was drained' no_hook_failed
check 'status finds all healthy' eventually 60 at 0 status
go_on

check 'the cluster grows' upgrade --set replicas=4
check '  by a voter' voters_are '2 3 101 [0-9]+04'
check '  with the key' have_the_key 3
check 'that member is removed' eventually 60 remove_fourth
check '  and the cluster shrinks' upgrade --set replicas=3
check '  and lets its volume go' kubectl delete persistentvolumeclaim/data-raft-namesrv-3 --timeout 120s

go_on

check 'all pods are stopped' kubectl scale statefulset/raft-namesrv --replicas 0
check '  and gone' eventually 120 prints 'No resources' kubectl get pods "$ours"
check 'a pod for tools takes the first volume' kubectl create --filename deploy/kubernetes/tools-pod.yaml
check '  and starts' kubectl wait --for condition=Ready pod/raft-namesrv-tools --timeout 120s
check '  and recovers it' at tools recover --data /var/lib/raft-namesrv/data --yes
check 'the other volumes go' kubectl delete pod/raft-namesrv-tools persistentvolumeclaim/data-raft-namesrv-{1,2} --timeout 120s
check '  all pods start' kubectl scale statefulset/raft-namesrv --replicas 3
check '  the empty ones join' voters_are '101 [0-9]+0[23] [0-9]+0[23]'
go_on
check '  with the key' have_the_key 0 1 2
check '  healthy' eventually 60 at 0 status
bundle() { at 0 debug bundle - | tar -tz; }
check 'a debug bundle has the logs of the other pods' prints 'node-[0-9]+03/log.txt' bundle

check 'backups are off by default' prints 'No resources' kubectl get cronjobs
check '  and are enabled' enable_backups
check 'a job from the CronJob stores a backup' back_up backup-1
go_on
check '  so does a second' back_up backup-2
check '  and a third' back_up backup-3
check '  the cluster has recorded that' prints '^[0-9]+$' at 1 kv get RAFT_NAMESRV_BACKUP storedAtUnixSeconds
check '  their pods do not count as nodes' prints '^raft-namesrv-0 raft-namesrv-1 raft-namesrv-2$' of_pods metadata.name
check '  but the network policy admits them' policy_admits_the_jobs
check 'the backups are fetched' fetch_backups
check '  only the newest two are left' newest_two_are_kept
check '  they are valid' prints '^kv entries +4$' "$BIN" backup show "$work/backups/$(file_of backup-3)"
check '  and private' prints '^600$' kubectl exec raft-namesrv-tools -- stat -c %a "/var/lib/raft-namesrv/backups/$(file_of backup-2)"
check '  the pods go' kubectl delete pod/raft-namesrv-tools job/backup-{1,2,3} --cascade=foreground --timeout 120s

go_on
volume=/var/lib/raft-namesrv
check 'the key changes after the backup' eventually 30 at 0 kv put TEST key changed
check 'all pods are stopped for a restore' kubectl scale statefulset/raft-namesrv --replicas 0
check '  and gone' eventually 120 prints 'No resources' kubectl get pods "$ours"
check 'a pod for tools takes the first volume' kubectl create --filename deploy/kubernetes/tools-pod.yaml
check '  and starts' kubectl wait --for condition=Ready pod/raft-namesrv-tools --timeout 120s
check '  gets the backup' kubectl cp "$(printf '%s\n' "$work"/backups/* | tail -n 1)" "raft-namesrv-tools:$volume/namesrv.backup"
check '  moves the data away' kubectl exec raft-namesrv-tools -- mv "$volume/data" "$volume/data.old"
check '  and restores' at tools restore "$volume/namesrv.backup" --data "$volume/data"
check 'the other volumes go' kubectl delete pod/raft-namesrv-tools persistentvolumeclaim/data-raft-namesrv-{1,2} --timeout 120s
check '  all pods start' kubectl scale statefulset/raft-namesrv --replicas 3
check '  the empty ones join' voters_are '1 [0-9]*[23] [0-9]*[23]'
go_on
check '  with the key of the backup' have_the_key 0 1 2
check '  healthy' eventually 60 at 0 status

check 'the chart uninstalls' helm uninstall raft-namesrv --cascade foreground --wait
check '  and keeps the backups' prints '^Bound$' kubectl get persistentvolumeclaim/raft-namesrv-backup --output 'jsonpath={.status.phase}'

check 'the volumes go' kubectl delete persistentvolumeclaim/data-raft-namesrv-{0,1,2} --timeout 120s
check 'the chart installs with the default spread, and another user' helm install raft-namesrv "$chart" \
  --set image.tag=latest,minReadySeconds=0,userId=1000660000
check '  one pod runs' eventually 120 prints Running of_pods status.phase
check '  and two find no machine' prints 'Pending.*Pending' of_pods status.phase
check 'the spread is switched off' helm upgrade raft-namesrv "$chart" --reuse-values --set spreadOver=
check '  and the pods are deleted' kubectl delete pods "$ours" --timeout 120s
check '  all become ready' rolled_out
check '  under that user' prints '^1000660000$' kubectl exec raft-namesrv-0 -- id -u
summary
