#!/usr/bin/env bash
# Runs fuzz targets from their seeds on, as many at a time as there are cores.
#   scripts/fuzz.sh [--seconds N] [--quick-build] [TARGET...]
# --seconds  for each target (60)
# --quick-build  without optimization and sanitizer, and so without the nightly toolchain; it tries fewer inputs
# Without a TARGET, all of fuzz/fuzz_targets. Needs cargo-fuzz (scripts/install-build-deps.sh fuzz). An input that fails is
# kept in fuzz/artifacts. The last line is 'N passed, N failed'.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

seconds=60 toolchain=(+nightly) options=() targets=()
while [ $# -gt 0 ]; do
  case "$1" in
    -h | --help) usage; exit 0 ;;
    --seconds) seconds=${2:?}; shift ;;
    --quick-build) toolchain=() options=(--dev --sanitizer none --codegen-units 16) ;;
    -*) die "unknown argument $1; see --help" ;;
    *) targets+=("$1") ;;
  esac
  shift
done
cd "$repository"
PATH=$PATH:$cache/fuzz/bin
{
  cat fuzz/Cargo.toml.in
  for file in fuzz/fuzz_targets/*.rs; do
    printf '\n[[bin]]\nname = "%s"\npath = "%s"\ntest = false\n' "$(basename "$file" .rs)" "${file#fuzz/}"
  done
} >fuzz/Cargo.toml
[ ${#targets[@]} -gt 0 ] || mapfile -t targets < <(cargo fuzz list)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

FUZZ_CORPUS=$PWD/fuzz/corpus cargo test --quiet --workspace --lib --locked seeds_pass >/dev/null
# The same versions as the server has.
cp Cargo.lock fuzz/
for target in "${targets[@]}"; do cargo "${toolchain[@]}" fuzz build "${options[@]}" "$target"; done
for target in "${targets[@]}"; do
  [ "$(jobs -pr | wc -l)" -lt "$(nproc)" ] || wait -n || true
  cargo "${toolchain[@]}" fuzz run "${options[@]}" "$target" -- "-max_total_time=$seconds" -timeout=30 -malloc_limit_mb=32 \
    >"$work/$target" 2>&1 &
done
wait
for target in "${targets[@]}"; do
  check "$target: $(tail -n 1 "$work/$target")" prints '^Done [0-9]+ runs' tail -n 40 "$work/$target"
done
summary
