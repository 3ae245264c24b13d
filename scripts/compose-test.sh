#!/usr/bin/env bash
# The image and docker-compose.yml, tried with a Docker daemon of the test's own: three nodes become healthy, agree, lose
# their leader, go on, and the restart policy brings it back.
#   scripts/compose-test.sh [--keep | --help]
# --keep  leave the working folder, with the daemon's log
# Runs as root and installs what is missing (scripts/install-build-deps.sh containers). The daemon lives in a network
# namespace of its own, so its bridges, rules and published ports end with it. The base image is made by debootstrap and kept
# in the user's cache folder, so no image registry is needed. BIN names the server's binary (default: the release
# build). The last line is 'N passed, N failed'; the exit code is 1 if any failed.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"
. "$repository/scripts/lib/containers.sh"

prepare containers "$@"
export COMPOSE_PROJECT_NAME=raftnamesrvtest

cleanup() {
  compose down --volumes --timeout 5 >/dev/null 2>&1 || true
  end_containers
}
trap cleanup EXIT

compose() { docker-compose -f "$repository/docker-compose.yml" "$@"; }

# Runs a command where the published ports are.
inside() { nsenter --net="/proc/${pids[dockerd]}/ns/net" "$@"; }

namesrv() { inside "$BIN" "$@"; }

# --- checks

healthy() {
  local node
  for node in "$@"; do
    [ "$(docker inspect --format '{{.State.Health.Status}}' "$(compose ps -q "node$node")")" = healthy ] || return 1
  done
}

address() { echo "127.0.0.1:$((9876 + $1 - 1))"; }

leader() { namesrv status --wait 30s --addr "$(address 2)" | leader_in_status; }

# status_shows NODE TEXT: asked at that node alone.
status_shows() { { namesrv status --addr "$(address "$1")" || true; } | grep -- "$2"; }

value_at() {
  local node
  for node in "${@:3}"; do
    [ "$(namesrv kv get --addr "$(address "$node")" TEST "$1")" = "$2" ] || return 1
  done
}

# Docker does not restart what `docker kill` ended, so the process is killed from outside, as a crash would.
kill_node() { kill -9 "$(docker inspect --format '{{.State.Pid}}' "$(compose ps -q "node$1")")"; }

restarted() { [ "$(docker inspect --format '{{.RestartCount}}' "$(compose ps -q "node$1")")" -ge 1 ]; }

nothing_left() { [ -z "$(docker ps --all --quiet)$(docker volume ls --quiet)" ]; }

start_daemon_with_image
check 'the server runs as a user of its own' [ "$(docker inspect --format '{{.Config.User}}' raft-namesrv)" = raft-namesrv ]
check 'compose starts three nodes' compose up --detach --no-build
check 'all become healthy' wait_until 60 healthy 1 2 3
go_on
check 'a key is put through node 1' namesrv kv put --addr "$(address 1)" TEST first 1
check '  and read at every node' wait_until 5 value_at first 1 1 2 3

victim=$(leader) || die "no leader"
survivors=()
for node in 1 2 3; do
  if [ "$node" != "$victim" ]; then survivors+=("$node"); fi
done
kill_node "$victim"
check "node $victim, the leader, is killed: survivors go on reading" value_at first 1 "${survivors[@]}"
check '  and writing' wait_until 10 namesrv kv put --addr "$(address "${survivors[0]}")" TEST second 2
check 'the restart policy brings it back' wait_until 30 restarted "$victim"
check '  healthy' wait_until 60 healthy "$victim"
check '  with what it missed' wait_until 5 value_at second 2 1 2 3

check 'a change through the published port needs a token' prints 401 namesrv transfer --addr "$(address 1)"
check '  and none inside a container' eventually 20 compose exec -T node1 raft-namesrv transfer

check 'node 1 is stopped' compose stop node1
check '  and node 3 shows that, with its published address' wait_until 20 status_shows 3 "$(address 1) .* no answer"
check '  and commands find the HTTP port of node 2' namesrv members list --addr "$(address 2)"

check 'compose takes everything down' compose down --volumes
check '  and leaves nothing' nothing_left
summary
