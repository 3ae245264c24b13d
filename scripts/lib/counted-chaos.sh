# shellcheck shell=bash
# Sourced by the chaos scripts that end with 'N passed, N failed'.

# has_flag FLAG ARGUMENT...
has_flag() { [[ " ${*:2} " == *" $1"[=\ ]* ]]; }

# counted_chaos ARGUMENT...: runs `raft-namesrv chaos`, and counts each rule as a check. A rule that a short run did not
# exercise is left out; every other doubt is a failure.
counted_chaos() {
  local pid printer status=0
  output=$(mktemp)
  trap 'rm -f "$output"' EXIT
  exec 3> >(tee -i "$output")
  printer=$!
  "$BIN" chaos "$@" >&3 3>&- &
  pid=$!
  exec 3>&-
  # Ctrl-C reaches the command too, which then checks the history so far.
  trap '' INT
  trap 'kill "$pid"' TERM
  until gone "$pid"; do wait "$pid" || true; done
  wait "$pid" || status=$?
  wait "$printer"
  if [ "$status" = 2 ] || has_flag --help "$@" || has_flag -h "$@"; then return "$status"; fi
  # shellcheck disable=SC2034  # summary reads them
  read -r checks_passed checks_failed < <(awk -v status="$status" '
    !NF { rules = 0 }
    rules { if ($NF > 0) failed++; else if ($(NF - 1) > 0) passed++ }
    $1 == "RULE" { rules = 1 }
    /^Inconclusive: / && !/ was not exercised$/ { failed++ }
    END { print passed + 0, failed ? failed : status != 0 && status != 7 }' "$output")
  summary
}
