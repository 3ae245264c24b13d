#!/usr/bin/env bash
# Tests the page in headless Chromium against three nodes: all views, both themes, a phone, the keyboard, the rules of
# accessibility, a large fleet, and brokers and nodes that lag or die.
#   scripts/page-test.sh [--help]
# Needs Node.js 26 with npm, and: scripts/install-build-deps.sh page. Environment: BIN, the server's binary
# (default: the release build); CHROMIUM (default: chromium on the PATH); SCREENSHOTS, their folder (target/screenshots).
# The last line is 'N passed, N failed'; the exit code is 1 if any failed, and then data and logs stay.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  ?*) die "unknown argument $1; see --help" ;;
esac
CHROMIUM=${CHROMIUM:-$(command -v chromium)} || die "chromium is not on the PATH; see --help"
binary
npm ci --prefix "$repository/tests/page" --ignore-scripts --no-audit --no-fund >/dev/null
. "$repository/tests/environments/test-cluster.sh"

# The brokers that the tests kill could add up to a mass eviction.
export NODE_ARGS=-DmassEvictionGuard=false
start_nodes
spawn play "$BIN" play --addr "$addresses" --brokers 3 --topics 1200
export CHROMIUM DIR=$work/nodes BASE_PORT=$base_port SCREENSHOTS=${SCREENSHOTS:-$repository/target/screenshots}
status=0
node --test-reporter=spec "$repository/tests/page/page.test.js" || status=$?
check 'the page in Chromium' test "$status" -eq 0
summary
