#!/usr/bin/env bash
# Cuts a random minority off from the other nodes under load, and checks the history.
#   scripts/chaos/partition.sh [--seconds N] [--seed S] [--nodes N] [--out DIR]
# BIN names the server's binary (default: the installed one, or else the release build). docs/chaos.md has the output and the exit codes.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../lib/common.sh"

case "${1:-}" in -h | --help) usage; exit 0 ;; esac
installed_binary
exec "$BIN" chaos --faults partition "$@"
