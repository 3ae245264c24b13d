# shellcheck shell=bash
# Sourced after containers.sh: a Docker daemon whose containers and builds share a limit on memory, as in a small virtual machine.

limited_group=raft-namesrv-test-$$

# start_daemon_within BYTES
start_daemon_within() {
  local group=/sys/fs/cgroup/memory/$limited_group
  if [ -d "${group%/*}" ]; then
    mkdir "$group"
    echo "$1" | tee "$group"/memory.{,memsw.}limit_in_bytes >/dev/null
    peak_file=$group/memory.max_usage_in_bytes
  else
    group=/sys/fs/cgroup/$limited_group
    mkdir "$group"
    echo "$1" >"$group/memory.max"
    echo 0 >"$group/memory.swap.max"
    peak_file=$group/memory.peak
  fi
  start_any_daemon --exec-opt native.cgroupdriver=cgroupfs --cgroup-parent "/$limited_group"
}

# has_used_memory BYTES: a build that escaped the limit would prove nothing.
has_used_memory() { [ "$(cat "$peak_file")" -ge "$1" ]; }

remove_memory_limit() { find /sys/fs/cgroup -depth -type d -path "*/$limited_group*" -delete 2>/dev/null || true; }
