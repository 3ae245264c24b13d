#!/bin/sh
# Kills the leader again and again (kill -9) under load, and checks the history.
#   scripts/chaos/kill-leader.sh [--rounds N | --seconds N] [--seed S] [--nodes N | --compose] [--out DIR]     5 rounds by default
# --compose tests the running cluster of docker-compose.yml. Otherwise the script starts nodes of its own.
# BIN names the server's binary (default: the installed one, or else the release build). docs/chaos.md has the output.
# The last line is 'N passed, N failed'; the exit code is 1 if any failed.
set -eu
repository=$(dirname "$0")/../..
. "$repository/scripts/lib/chaos.sh"

case "${1:-}" in -h | --help) usage; exit 0 ;; esac
has_flag --rounds "$@" || has_flag --seconds "$@" || set -- --rounds 5 "$@"
counted_chaos kill-leader "$@"
