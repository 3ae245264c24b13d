# shellcheck shell=sh
# The state of a process, by pid. Linux has /proc, but its ps may be missing or lack -p. Other systems have only ps.

if [ -r /proc/self/status ]; then
  # A zombie counts, but only once its other threads have ended: one that is still in fsync keeps the ports and files open.
  gone() { ! grep -qsE '^(State:.[^ZX]|Threads:.([2-9]|[0-9][0-9]))' "/proc/$1/status"; }

  is_paused() { grep -qs '^State:.T' "/proc/$1/status"; }

  all_threads_paused() { is_paused "$1" && ! grep -qs '^State:.[^T]' "/proc/$1"/task/*/status; }

  # has_data_directory PID DIRECTORY
  has_data_directory() { tr '\0' '\n' 2>/dev/null <"/proc/$1/cmdline" | grep -qxF -e "$2"; }
else
  # Otherwise every process would seem to be gone.
  ps -o stat= -p $$ >/dev/null || die "cannot see processes without /proc or a ps that knows -p; install ps"

  gone() { ! ps -o stat= -p "$1" 2>/dev/null | grep -q '^ *[^Z ]'; }

  is_paused() { ps -o stat= -p "$1" | grep -q '^ *T'; }

  all_threads_paused() { is_paused "$1"; }

  # ps escapes characters as the locale says, so a shell with the same arguments shows what to look for.
  has_data_directory() (
    shown=$(sh -c 'ps -ww -o args= -p $$; exit' sh --data "$2" --listen)
    ps -ww -o args= -p "$1" | grep -qF -e " --data ${shown#* --data }"
  )
fi
