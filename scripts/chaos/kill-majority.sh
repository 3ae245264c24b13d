#!/bin/sh
# Kills a majority of the nodes (kill -9) under load, and checks the history.
#   scripts/chaos/kill-majority.sh [--seconds N] [--seed S] [--nodes N | --compose] [--out DIR]
# --compose tests the running cluster of docker-compose.yml. Otherwise the script starts nodes of its own.
# BIN names the server's binary (default: the installed one, or else the release build). docs/chaos.md has the output and the exit codes.
set -eu
repository=$(dirname "$0")/../..
. "$repository/scripts/lib/chaos.sh"

case "${1:-}" in -h | --help) usage; exit 0 ;; esac
chaos kill-majority "$@"
