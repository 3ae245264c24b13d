# shellcheck shell=bash disable=SC2154  # variables of common.sh
# Sourced by test scripts that need three nodes of their own.

work=$(mktemp -d)

nodes() { DIR=$work/nodes BASE_PORT=$base_port "$repository/scripts/cluster.sh" "$@"; }

start_nodes() { start_at_free_ports ,; }

address() { echo "127.0.0.1:$((base_port + $1 - 1))"; }

clean_up() {
  end_all TERM
  nodes stop >/dev/null || true
  if [ "$checks_failed" -gt 0 ]; then
    echo "data and logs are in $work"
  else
    rm -rf "$work"
  fi
}
trap clean_up EXIT
