#!/usr/bin/env bash
# Ends the leader without closing its connections, as when its host fails, and checks the history.
#   scripts/chaos/kill-leader-silently.sh [--seconds N] [--seed S] [--nodes N] [--out DIR]
# BIN names the server's binary (default: the installed one, or else the release build). docs/chaos.md has the output and the exit codes.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../lib/common.sh"

case "${1:-}" in -h | --help) usage; exit 0 ;; esac
installed_binary
exec "$BIN" chaos --faults kill-leader-silently "$@"
