# shellcheck shell=bash disable=SC2034,SC2154  # variables of failover-test.sh
# Sourced by failover-test.sh: clients with default settings that keep sending and receiving. Each has a topic of its name.

pulse_files=()

pulses() { python3 "$interop/pulses.py" "$@" "${pulse_files[@]}"; }

# create_pulse_topics NAME...: a slave that is elected must know the topics and the consumer groups.
create_pulse_topics() {
  local name
  for name in "$@"; do
    soon create_topic "$name" && soon admin success updateSubGroup -c InteropCluster -g "of_$name" || return 1
  done
  [ "$scenario" != rolling_plain ] || return 0
  for name in "${replicas[@]}"; do
    eventually 60 grep -q "\"${!#}\"" "$work/$name/store/config/topics.json" || return 1
  done
}

# start_pulse NAME [NAMESERVERS]
start_pulse() {
  local nameservers=${2:-$addresses} classpath=$classpath mode=sync
  pulse_files+=("$work/$1.out")
  case "$1" in
    probe) spawn probe python3 "$interop/pulses.py" probe "${broker_port[@]}" && return ;;
    go)
      (cd "$interop/go" && go build -o "$work/go-client" .)
      HOME=$work spawn go "$work/go-client" pulse "$nameservers" go of_go && return
      ;;
    java4) fetch_jars 4.9.7 && classpath=$work/classes:$(cat "$work/classpath-4.9.7") ;;
    async | polling) mode=$1 ;;
  esac
  spawn "$1" run_java "$1" interop.Pulse "$nameservers" "$1" "$mode"
}

all_send() { pulses sending "$(now_ms)" 0; }

all_flow() { pulses flowing "$(now_ms)" 0; }

none_failed_since() { awk -v since="$1" '$1 == "failed" && $2 > since { print FILENAME, $0; exit 1 }' "${pulse_files[@]}"; }
