#!/bin/sh
# A cluster of local nodes that outlives this script.
#   scripts/cluster.sh start          start the nodes that do not run, wait until each is ready; status 3: a port is taken
#   scripts/cluster.sh start N        only node N
#   scripts/cluster.sh stop [N]       end them gracefully
#   scripts/cluster.sh kill N         kill -9 node N; fails if it is not running
#   scripts/cluster.sh pause N        freeze node N with SIGSTOP; for kill and pause, N may be 'leader'
#   scripts/cluster.sh resume [N]     let paused nodes run again
#   scripts/cluster.sh chaos [FLAGS]  run `raft-namesrv chaos` against this cluster
#   scripts/cluster.sh status         what each node says about itself
#   scripts/cluster.sh leader         the number of the leader
#   scripts/cluster.sh addresses      the nodes' addresses, joined with ';'
# Environment: DIR (data/cluster in a clone, or else ~/.local/state/raft-namesrv/cluster) for data, logs and pid files;
# HOST (127.0.0.1), the address that all listen on;
# BASE_PORT (9876) of node 1, node 2 has the next one; NODES (3); BIN, the server's binary (default: the installed one, or else the release build);
# NODE_ARGS, more arguments for each `serve`. With a HOST beyond loopback the nodes need a secret (export
# RAFT_NAMESRV_PEER_SECRET), and changes need a token.
set -eu
repository=$(dirname "$0")/..
. "$repository/scripts/lib/base.sh"
. "$repository/scripts/lib/processes.sh"

if is_packaged; then DIR=${DIR:-${XDG_STATE_HOME:-${HOME:-$PWD}/.local/state}/raft-namesrv/cluster}; fi
DIR=${DIR:-$repository/data/cluster}
HOST=${HOST:-127.0.0.1}
BASE_PORT=${BASE_PORT:-9876}
NODES=${NODES:-3}

address() { echo "$HOST:$((BASE_PORT + $1 - 1))"; }

http_address() { echo "$HOST:$((BASE_PORT + $1 - 1 + 200))"; }

member() { echo "$1=$HOST:$((BASE_PORT + $1 - 1 + 100))"; }

# each COMMAND [ARGUMENT]: runs it for every node, whose number comes first.
each() (
  number=1
  while [ "$number" -le "$NODES" ]; do
    "$1" "$number" ${2:+"$2"}
    number=$((number + 1))
  done
)

# joined SEPARATOR: the lines of the input as one.
joined() { awk -v separator="$1" '{ printf "%s%s", (NR > 1 ? separator : ""), $0 } END { print "" }'; }

members() { each member | joined ,; }

addresses() { each address | joined ';'; }

# within_a_minute COMMAND...: true as soon as the command is.
within_a_minute() (
  deadline=$(($(date +%s) + 60))
  until "$@" >/dev/null 2>&1; do
    [ "$(date +%s)" -le "$deadline" ] || return 1
    sleep 0.1 2>/dev/null || sleep 1
  done
)

# The pid of node N while it runs. A pid file that a reboot left behind must not hit a stranger.
pid_of() (
  pid=$(cat "$DIR/$1.pid" 2>/dev/null) && ! gone "$pid" && has_data_directory "$pid" "$DIR/$1" && echo "$pid"
)

start_node() {
  node=$1
  if pid_of "$node" >/dev/null; then
    resume_node "$node"
    return
  fi
  mkdir -p "$DIR"
  # shellcheck disable=SC2086  # NODE_ARGS is a list of words
  (trap '' HUP && exec "$BIN" serve --node-id "$node" --data "$DIR/$node" --listen "$(address "$node")" --members "$(members)" \
    --http-listen "$(http_address "$node")" -DhttpTrustLoopback=true ${NODE_ARGS:-}) >>"$DIR/$node.log" 2>&1 </dev/null &
  echo $! >"$DIR/$node.pid"
  say "started node $node (pid $!) at $(address "$node"), log in $DIR/$node.log"
}

# Waits until these nodes are ready. Status 3: one has ended, since somebody has one of its ports.
await_ready() {
  within_a_minute all_ready_or_one_ended "$@" || die "not all of the nodes $* are ready, see $DIR/*.log"
  for node in "$@"; do
    ended "$node" || continue
    tail -n 2 "$DIR/$node.log" >&2
    tail -n 2 "$DIR/$node.log" | grep -q 'Address already in use' && exit 3
    die "node $node has ended, see $DIR/$node.log"
  done
}

# A new cluster is born when all are there: while one has ended, the others wait.
all_ready_or_one_ended() {
  for node in "$@"; do
    if ended "$node"; then return 0; fi
  done
  for node in "$@"; do
    ready "$node" || return 1
  done
}

ended() { gone "$(cat "$DIR/$1.pid")"; }

ready() { "$BIN" probe --http "$(http_address "$1")"; }

stop_node() {
  node=$1 signal=$2
  pid=$(pid_of "$node") || return 0
  # A paused node cannot handle SIGTERM.
  [ "$signal" = KILL ] || resume_node "$node"
  kill -s "$signal" "$pid"
  within_a_minute gone "$pid" || die "node $node (pid $pid) does not end"
  echo "stopped node $node (pid $pid) with SIG$signal"
}

pause_node() {
  pid=$(pid_of "$1")
  kill -s STOP "$pid"
  within_a_minute all_threads_paused "$pid" || die "node $1 (pid $pid) does not pause"
  echo "paused node $1 (pid $pid)"
}

resume_node() (
  pid=$(pid_of "$1") && is_paused "$pid" || return 0
  kill -s CONT "$pid"
  echo "resumed node $1 (pid $pid)"
)

# Nodes that are down make `status` fail; it prints the others nevertheless.
leader() { { "$BIN" status --addr "$(addresses)" 2>/dev/null || true; } | leader_in_status; }

node_number() {
  case $1 in
    '' | 0* | *[!0-9]*) false ;;
    *) [ "$1" -le "$NODES" ] 2>/dev/null ;;
  esac || die "which node? 1 to $NODES"
}

# The number of the running node that N or 'leader' names.
running_node() {
  node=$1
  if [ "$node" = leader ]; then
    installed_binary
    node=$(leader) || die "no node is the leader; see '$0 status'"
  fi
  node_number "$node"
  pid_of "$node" >/dev/null || die "node $node is not running in $DIR; is DIR the same as at its start?"
  echo "$node"
}

case "${1:-}" in
  -h | --help) usage ;;
  start)
    installed_binary
    if [ $# -gt 1 ]; then
      node_number "$2"
      nodes=$2
    else
      nodes=$(each echo)
    fi
    for node in $nodes; do start_node "$node"; done
    # shellcheck disable=SC2086  # a list
    await_ready $nodes
    echo "ready: node $(echo "$nodes" | joined ', ')"
    ;;
  stop)
    if [ $# -gt 1 ]; then
      node_number "$2"
      pid_of "$2" >/dev/null || say "node $2 is not running in $DIR" >&2
      stop_node "$2" TERM
    else
      each stop_node TERM
    fi
    ;;
  kill)
    node=$(running_node "${2:-}")
    stop_node "$node" KILL
    ;;
  pause)
    node=$(running_node "${2:-}")
    pause_node "$node"
    ;;
  resume)
    if [ $# -gt 1 ]; then
      node=$(running_node "$2")
      resume_node "$node"
    else
      each resume_node
    fi
    ;;
  chaos)
    installed_binary
    shift
    each running_node >/dev/null
    export DIR HOST BASE_PORT NODES
    self=$(quoted "$repository/scripts/cluster.sh")
    exec "$BIN" chaos --addr "$(addresses)" --stop-command "$self kill \$CHAOS_NODE" --start-command "$self start \$CHAOS_NODE" \
      --pause-command "$self pause \$CHAOS_NODE" --resume-command "$self resume \$CHAOS_NODE" "$@"
    ;;
  status)
    installed_binary
    "$BIN" status --addr "$(addresses)"
    ;;
  leader)
    installed_binary
    leader
    ;;
  addresses) addresses ;;
  *)
    usage >&2
    exit 2
    ;;
esac
