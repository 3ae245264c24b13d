#!/usr/bin/env bash
# docs/runbooks/upgrade.md with two builds: a cluster of the former build takes writes and is upgraded node by node.
# The state hashes must agree while the builds are mixed, and the controller must fail a broker over afterward.
# The commands of the former build must work at an upgraded node, during the upgrade and after it.
# Then the way from 0.1.4 in docs/runbooks/upgrade.md.
#   scripts/upgrade-test.sh [REVISION]
# REVISION  what the former build is made from (default: the last release)
# FORMER_BIN and OLD_BIN name binaries of those two builds instead. The exit code is that of the test.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

old_release=22047765  # 0.1.4
last_release=a266857d # 0.3.0

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  -*) die "unknown argument $1; see --help" ;;
esac
[ -z "${FORMER_BIN:-}" ] || FORMER_BIN=$(realpath "$FORMER_BIN")
[ -z "${OLD_BIN:-}" ] || OLD_BIN=$(realpath "$OLD_BIN")
cd "$repository"

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# build REVISION NAME: leaves its binary at $work/NAME.
build() {
  git rev-parse --quiet --verify "$1" >/dev/null || die "this clone does not have $1: fetch its history"
  mkdir "$work/$2.src"
  git archive "$1" | tar -xm -C "$work/$2.src"
  # Otherwise rustup would have to install that revision's Rust.
  cp rust-toolchain.toml "$work/$2.src"
  # Under a version of its own it shares the unchanged dependencies, and cargo takes none of its crates for those of this tree.
  sed -i "s/^\(version = \"[^\"]*\)\"/\1-$2\"/" "$work/$2.src/Cargo.toml"
  (cd "$work/$2.src" && cargo test --workspace --test processes --no-run --target-dir "$target")
  cp "$target/debug/raft-namesrv" "$work/$2"
}

[ -n "${OLD_BIN:-}" ] || build "$old_release" old
[ -n "${FORMER_BIN:-}" ] || build "${1:-$last_release}" former
export OLD_BIN=${OLD_BIN:-$work/old} FORMER_BIN=${FORMER_BIN:-$work/former}
cargo test --workspace --locked --test processes -- --ignored --nocapture the_runbook_upgrades old_builds::
