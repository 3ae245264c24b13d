#!/bin/sh
# The steps of the Dockerfile's build stage.
#   scripts/image-build.sh check      fails if the compiler would run out of memory, unless SKIP_MEMORY_CHECK is set
#   scripts/image-build.sh compile    a release build, with as many jobs as the memory allows
#   scripts/image-build.sh --help
set -eu

# docs/design/build.md has the measurements behind these, in MiB.
needed=3072 largest_dependency=1024 per_job=512

# least: the smallest of the byte counts on standard input, in MiB. A cgroup without a limit says `max`.
least() { awk '/^[0-9]+$/ && (!seen++ || $1 < least) { least = $1 } END { printf "%d\n", least / 1048576 }'; }

machine() { awk -v name="$1:" '$1 == name { printf "%.0f\n", $2 * 1024 }' /proc/meminfo; }
cgroup_v1() { sed -n "s/^hierarchical_$1_limit //p" /sys/fs/cgroup/memory/memory.stat 2>/dev/null || true; }
cgroup_v2() { cat "/sys/fs/cgroup/$1" 2>/dev/null || true; }

memory=$({ machine MemTotal; cgroup_v1 memory; cgroup_v2 memory.max; } | least)

check() {
  # A build that swaps is slow, but it ends.
  swap=$({ machine SwapTotal; cgroup_v2 memory.swap.max; } | least)
  total=$({ echo $(((memory + swap) * 1048576)); cgroup_v1 memsw; } | least)
  [ "$total" -lt "$needed" ] && [ -z "${SKIP_MEMORY_CHECK:-}" ] || return 0
  cat >&2 <<MESSAGE
error: compiling raft-namesrv needs $needed MiB of memory, but this build has $total MiB. Give Docker 4 GiB or more:
  Docker Desktop: Settings > Resources, or with WSL 2, memory=4GB in .wslconfig
  Colima:         colima stop && colima start --memory 4
To try anyway, add --build-arg SKIP_MEMORY_CHECK=1 to 'docker compose build' or 'docker build'.
MESSAGE
  exit 1
}

compile() {
  jobs=$(((memory - largest_dependency) / per_job))
  [ "$jobs" -le "$(nproc)" ] || jobs=$(nproc)
  [ "$jobs" -ge 1 ] || jobs=1
  # jemalloc runs only with pages of up to the size that it was built for, and some arm64 hosts have 64 KiB.
  if [ "$(uname -m)" = aarch64 ]; then export JEMALLOC_SYS_WITH_LG_PAGE=16; fi
  # Cargo would start the root crate while `raft` still compiles, and the two do not fit together. This builds only what it depends on.
  cargo rustc --release --locked --jobs "$jobs" --package raft-namesrv --lib -- --print crate-name
  cargo build --release --locked --jobs "$jobs"
}

case "${1:-}" in
  check) check ;;
  compile) compile ;;
  -h | --help) sed -n '2,/^set /s/^# //p' "$0" ;;
  *) echo "unknown argument '${1:-}'; see $0 --help" >&2; exit 2 ;;
esac
