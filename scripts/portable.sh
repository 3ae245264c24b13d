#!/usr/bin/env bash
# Runs `cargo build` or `cargo install` for a binary that needs only glibc 2.17.
#   scripts/portable.sh                    builds it, and prints its path
#   scripts/portable.sh COMMAND [OPTION...]
# TARGET selects another processor, such as aarch64-unknown-linux-gnu after `rustup target add`.
# Zig compiles the C code and links (scripts/install-build-deps.sh dist).
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

case "${1:-}" in -h | --help) usage; exit 0 ;; esac
cd "$repository"
scripts/install-build-deps.sh dist >&2
target=${TARGET:-$(rustc --print host-tuple)}
export PATH=$cache/dist/bin:$PATH
# Panic messages name source files. Those of the standard library are local if rust-src is installed.
flags=(
  -Cstrip=symbols
  "--remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=/cargo"
  "--remap-path-prefix=$(rustc --print sysroot)/lib/rustlib/src/rust=/rustc/$(rustc -vV | sed -n 's/^commit-hash: //p')"
)
CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "${flags[*]}")
export CARGO_ENCODED_RUSTFLAGS
# Without it, cargo would keep a binary that names an earlier commit with the same code.
[ ! -e .git ] || export SOURCE_COMMIT=${SOURCE_COMMIT:-$(git rev-parse --short=12 HEAD)}
# jemalloc runs only with pages of up to the size that it was built for. RHEL 8 has 64 KiB on arm64.
[[ $target != aarch64-* ]] || export JEMALLOC_SYS_WITH_LG_PAGE=16

[ $# -eq 0 ] || exec cargo-zigbuild "$@" --locked --target "$target.2.17"
cargo-zigbuild build --release --locked --target "$target.2.17" >&2
realpath "${CARGO_TARGET_DIR:-target}/$target/release/raft-namesrv"
