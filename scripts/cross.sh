#!/usr/bin/env bash
# Runs a command with the oldest supported Rust, set up to build for Linux on arm64 and to check for macOS. Builds go to target/cross.
#   scripts/cross.sh cargo build --target aarch64-unknown-linux-gnu
#   scripts/cross.sh cargo-zigbuild check --target aarch64-apple-darwin
# Uses rustup's toolchain of that version if it has both targets, or else installs conda-forge's with micromamba.
# The C compilers come from: scripts/install-build-deps.sh arm64 dist
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  '') die "name a command; see --help" ;;
esac
version=$(sed -n 's/^rust-version = "\(.*\)"/\1.0/p' "$repository/Cargo.toml")
targets=(aarch64-unknown-linux-gnu aarch64-apple-darwin)

has_targets() {
  local target
  for target in "${targets[@]}"; do [ -d "$1/lib/rustlib/$target" ] || return 1; done
}

if ! toolchain=$(rustup run "$version" rustc --print sysroot 2>/dev/null) || ! has_targets "$toolchain"; then
  toolchain=$cache/rust-$version
  packages=(rust rust-std-x86_64-unknown-linux-gnu "${targets[@]/#/rust-std-}")
  # The dependencies include another C compiler.
  has_targets "$toolchain" \
    || micromamba create --quiet --yes --no-deps --prefix "$toolchain" --channel conda-forge "${packages[@]/%/=$version}" >&2 \
    || die "cannot install Rust $version; run: rustup toolchain install $version ${targets[*]/#/--target }"
fi

export PATH=$toolchain/bin:$cache/dist/bin:$PATH
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$repository/target}/cross
export CARGO_PROFILE_DEV_DEBUG=false
exec "$@"
