# shellcheck shell=sh disable=SC2154  # the script sets $repository
# What the scripts in ../chaos share.

. "$repository/scripts/lib/base.sh"

# has_flag FLAG ARGUMENT...
has_flag() (
  flag=$1
  shift
  for argument; do
    case $argument in "$flag" | "$flag"=*) return 0 ;; esac
  done
  return 1
)

# chaos FAULTS ARGUMENT...
chaos() {
  installed_binary
  exec "$BIN" chaos --faults "$@"
}

# counted_chaos FAULTS ARGUMENT...: the same, but ends with 'N passed, N failed'.
counted_chaos() {
  installed_binary
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  mkfifo "$work/printed"
  tee -i "$work/output" <"$work/printed" &
  printer=$!
  chaos_as_child "$@" >"$work/printed"
  wait "$printer"
  if [ "$status" = 2 ] || has_flag --help "$@" || has_flag -h "$@"; then exit "$status"; fi
  count_rules <"$work/output"
}

# Sets $status.
chaos_as_child() {
  "$BIN" chaos --faults "$@" &
  child=$!
  # Ctrl-C reaches the command too, which then checks the history so far.
  trap '' INT
  trap 'signaled=yes; kill "$child" 2>/dev/null || true' TERM
  while :; do
    signaled=no status=0
    wait "$child" || status=$?
    if [ "$signaled" = no ] || [ "$status" -le 128 ]; then break; fi
  done
}

# Counts each rule as a check. A rule that a short run did not exercise is left out; every other doubt is a failure.
count_rules() {
  awk -v status="$status" '
    !NF { rules = 0 }
    rules { if ($NF > 0) failed++; else if ($(NF - 1) > 0) passed++ }
    $1 == "RULE" { rules = 1 }
    /^Inconclusive: / && !/ was not exercised$/ { failed++ }
    END {
      if (!failed) failed = (status != 0 && status != 7)
      printf "%d passed, %d failed\n", passed, failed
      exit (failed || !passed)
    }'
}
