# shellcheck shell=bash
# Sourced by the test and build scripts: counted checks, child processes ended by pid, waiting for conditions, free ports.

repository=$(dirname "${BASH_SOURCE[0]}")/../..
. "$repository/scripts/lib/base.sh"
. "$repository/scripts/lib/processes.sh"
# Where install-build-deps.sh puts the tools that Debian lacks.
# shellcheck disable=SC2034  # the scripts that source this use it
cache=${XDG_CACHE_HOME:-${HOME:-/var/cache}/.cache}/raft-namesrv

# --- checks

checks_passed=0
checks_failed=0

# check NAME COMMAND...: one counted check; its output is shown when it fails.
check() {
  local name=$1 output
  shift
  if output=$("$@" 2>&1); then
    checks_passed=$((checks_passed + 1))
    printf '%5ds ok    %s\n' "$SECONDS" "$name"
  else
    checks_failed=$((checks_failed + 1))
    printf '%5ds FAIL  %s\n' "$SECONDS" "$name"
    tail -n 20 <<<"$output" | sed 's/^/             /'
  fi
}

# The last line of every test script; the status tells whether all checks passed.
summary() {
  echo "$checks_passed passed, $checks_failed failed"
  [ "$checks_failed" -eq 0 ] && [ "$checks_passed" -gt 0 ]
}

# What comes after would only fail for the same reason.
go_on() {
  [ "$checks_failed" -eq 0 ] || { summary; exit 1; }
}

# --- cargo's tests

# Exports BIN, which is the debug build of `cargo test` unless it is set. `cargo build` would compile it again, with other features.
test_binary() {
  if [ -z "${BIN:-}" ]; then
    (cd "$repository" && cargo test --workspace --locked --test smoke --no-run) >&2
    BIN=${CARGO_TARGET_DIR:-$repository/target}/debug/raft-namesrv
  fi
  binary
  BIN=$(realpath "$BIN")
}

# tests_pass ARGUMENT...: `cargo test` passes, and has run at least one test.
tests_pass() { exits 0 '^test result: ok\. [1-9]' env -C "$repository" cargo test --workspace --locked "$@"; }

# --- processes

declare -A pids=()

# spawn NAME COMMAND...: a child in the background that writes to $work/NAME.out; $work is the script's folder.
spawn() {
  local name=$1
  shift
  # The child may open the file after the caller has read an earlier process's output from it.
  : >"${work:?}/$name.out"
  "$@" >"$work/$name.out" 2>&1 </dev/null &
  pids[$name]=$!
}

# end NAME [SIGNAL]: signal a child and wait until it is gone; KILL after twenty seconds.
end() {
  local name=$1 pid=${pids[$1]:-}
  [ -n "$pid" ] || return 0
  unset "pids[$name]"
  kill -s "${2:-TERM}" "$pid" || true
  wait_until 20 gone "$pid" || kill -s KILL "$pid" || true
  wait "$pid" || true
} 2>/dev/null # bash tells of a killed child wherever it notices

# end_all [SIGNAL]: all children at once.
end_all() {
  local name
  for name in "${!pids[@]}"; do
    kill -s "${1:-TERM}" "${pids[$name]}" 2>/dev/null || true
  done
  for name in "${!pids[@]}"; do
    end "$name" "${1:-TERM}"
  done
}

# --- conditions

now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }

# wait_until SECONDS COMMAND...: true as soon as the command is.
wait_until() {
  local deadline=$((${EPOCHREALTIME/[.,]/} / 1000 + $1 * 1000))
  shift
  until "$@" >/dev/null 2>&1; do
    [ $((${EPOCHREALTIME/[.,]/} / 1000)) -lt "$deadline" ] || return 1
    sleep 0.1
  done
}

# eventually SECONDS COMMAND...: the same for a check, which shows why the last attempt failed.
eventually() { wait_until "$@" || "${@:2}"; }

# prints PATTERN COMMAND...: the command's output matches, whatever its exit code is.
prints() {
  local output
  output=$("${@:2}" 2>&1) || true
  grep -qE -e "$1" <<<"$output" || ! printf '%s\nexpected: %s\n' "$output" "$1"
}

# exits CODE PATTERN COMMAND...: the command exits with that code, and its output matches.
exits() {
  local output status=0
  output=$("${@:3}" 2>&1) || status=$?
  printf '%s\nexit code %s; expected %s, and: %s\n' "$output" "$status" "$1" "$2"
  [ "$status" = "$1" ] && grep -qE -e "$2" <<<"$output"
}

# links_are_valid DIRECTORY: every relative link in its Markdown pages names a file; prints those that do not.
links_are_valid() {
  local page link links status=0
  links=$(grep -roP --include='*.md' '\]\(\K(?![a-z]+://)[^)#]+' "$1") || return
  while IFS=: read -r page link; do
    [ -e "${page%/*}/$link" ] || { echo "$page: $link" && status=1; }
  done <<<"$links"
  return "$status"
}

# has_licenses DIRECTORY: it has our license, and those of the other code in the binary.
has_licenses() { cmp {"$repository","$1"}/LICENSE && cmp {"$repository","$1"}/THIRD-PARTY-NOTICES; }

# --- ports

port_open() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# free_base OFFSET...: a port of which the port itself and those at the offsets are free. Below the range from which the
# kernel takes ports for outgoing connections.
free_base() {
  local base offset free
  while :; do
    base=$((15000 + RANDOM % 16000))
    free=yes
    for offset in 0 "$@"; do
      if port_open $((base + offset)); then free=no; fi
    done
    if [ "$free" = yes ]; then
      echo "$base"
      return
    fi
  done
}

# Of the nodes, once there are any.
base_port=
addresses=

# pick_ports SEPARATOR: sets $base_port, of which three nodes take theirs (service, Raft, HTTP), and $addresses.
pick_ports() {
  base_port=$(free_base 1 2 100 101 102 200 201 202)
  # shellcheck disable=SC2034  # the scripts that source this use it
  addresses="127.0.0.1:$base_port${1}127.0.0.1:$((base_port + 1))${1}127.0.0.1:$((base_port + 2))"
}

# start_at_free_ports SEPARATOR: starts the nodes (by the script's function `nodes`) at picked ports; at others when
# somebody has taken one of them meanwhile.
start_at_free_ports() {
  local attempt status
  for attempt in 1 2 3; do
    pick_ports "$1"
    status=0
    nodes start || status=$?
    [ "$status" -eq 3 ] || return "$status"
    echo "attempt $attempt: a port from $base_port on is taken" >&2
    nodes stop
  done
  return 1
}
