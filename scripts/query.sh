#!/bin/sh
# Asks every node for one topic and compares the answers; fails when one has none or they differ.
#   scripts/query.sh TOPIC [FLAG...]     flags of `raft-namesrv route`, such as --linearizable or --json
#   scripts/query.sh TOPIC --compose     asks the running cluster of docker-compose.yml, and needs only Docker
# Environment: NAMESRV_ADDR, the nodes (default: those of scripts/cluster.sh); BIN, the binary (default: the installed one, or else the release build).
set -eu
repository=$(dirname "$0")/..
. "$repository/scripts/lib/base.sh"
. "$repository/scripts/lib/compose.sh"

is_compose=no
for argument; do
  shift
  if [ "$argument" = --compose ]; then is_compose=yes; else set -- "$@" "$argument"; fi
done
case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  '' | -*) usage >&2; exit 2 ;;
esac
if [ "$is_compose" = yes ]; then
  find_compose_cluster
  run_container --rm "$image" route "$@" --addr "$addresses"
  exit
fi
can_get_binary || die "raft-namesrv is not on the PATH, and cannot be built here; install it, set BIN, or pass --compose"
installed_binary
exec "$BIN" route "$@" --addr "${NAMESRV_ADDR:-$("$repository/scripts/cluster.sh" addresses)}"
