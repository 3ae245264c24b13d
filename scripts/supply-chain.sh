#!/usr/bin/env bash
# Checks the crates of Cargo.lock against deny.toml (advisories, bans, licences, sources), and THIRD-PARTY-NOTICES against them.
# Writes a software bill of materials in CycloneDX to target/sbom.cdx.json.
#   scripts/supply-chain.sh [--may-be-offline]
# --may-be-offline  go on, and say so, when the RustSec database can neither be fetched nor is in cargo's home
# Needs cargo-deny, cargo-about, syft and jq (scripts/install-build-deps.sh supply-chain). The last line is 'N passed, N failed'.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  '' | --may-be-offline) ;;
  *) die "unknown argument $1; see --help" ;;
esac
cd "$repository"
PATH=$PATH:$cache/supply-chain/bin
sbom=target/sbom.cdx.json

has_database() { compgen -G "${CARGO_HOME:-$HOME/.cargo}/advisory-dbs/*/crates" >/dev/null; }

lists_every_crate() {
  [ "$(jq '[.components[] | select(.type == "library")] | length' "$sbom")" = "$(grep -c '^name = ' Cargo.lock)" ]
}

forbids_unsafe() {
  [ "$(cat {.,raft,storage}/src/lib.rs | grep -cxF '#![forbid(unsafe_code)]')" = 3 ]
}

check 'bans, licences and sources' cargo deny --locked check bans licenses sources
if timeout 60 cargo deny fetch db >/dev/null 2>&1 || has_database || [ $# -eq 0 ]; then
  check 'advisories' cargo deny --locked check --disable-fetch advisories
else
  echo "ADVISORIES ARE NOT CHECKED: this machine does not reach the RustSec database"
fi
check 'the notices are up to date' scripts/notices.sh --check
check 'the three libraries forbid unsafe code' forbids_unsafe
mkdir -p target
check "$sbom is written" env SYFT_CHECK_FOR_APP_UPDATE=false syft scan file:Cargo.lock --source-name raft-namesrv \
  --source-version "$(git describe --always)" --output "cyclonedx-json=$sbom"
check '  and lists every crate' lists_every_crate
summary
