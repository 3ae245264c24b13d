#!/usr/bin/env bash
# Writes THIRD-PARTY-NOTICES, the licenses of the crates in the binary. Run it after a change to Cargo.lock.
#   scripts/notices.sh [--check]
# --check  change nothing, and exit with 1 if the file is outdated
# Needs cargo-about (scripts/install-build-deps.sh supply-chain), whose settings are in scripts/notices.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  '' | --check) ;;
  *) die "unknown argument $1; see --help" ;;
esac
cd "$repository"
PATH=$PATH:$cache/notices/bin
command -v cargo-about >/dev/null || die "cargo-about is missing; run scripts/install-build-deps.sh supply-chain"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

cargo fetch --quiet --locked
# Offline, so that the result depends only on the crates. A license file that has changed is only a warning to cargo-about.
if ! cargo-about generate --frozen --fail --config scripts/notices/about.toml --output-file "$work/raw" scripts/notices/template.hbs \
  2>"$work/warnings" || [ -s "$work/warnings" ]; then
  cat "$work/warnings" >&2
  die "cannot tell the license of every crate; read those named above, and update scripts/notices/about.toml"
fi
# Git would store other line ends than some crates use.
sed 's/[[:space:]]*$//' "$work/raw" | cat -s >"$work/notices"

if [ $# -eq 0 ]; then
  cp "$work/notices" THIRD-PARTY-NOTICES
elif ! diff THIRD-PARTY-NOTICES "$work/notices"; then
  echo "THIRD-PARTY-NOTICES is outdated; run scripts/notices.sh" >&2
  exit 1
fi
