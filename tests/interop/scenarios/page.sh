# shellcheck shell=bash disable=SC2154  # variables of interop.sh
# Sourced by interop.sh: the web page, in Chromium, while a broker pauses and dies.

browse() {
  CHROMIUM=${CHROMIUM:-$(command -v chromium)} BIN=$BIN DIR=$work/nodes BASE_PORT=$base_port BROKER_PID=${pids[broker-a-0]} \
    SCREENSHOTS=${SCREENSHOTS:-$repository/target/screenshots} node "$repository/tests/page/real-broker.test.js"
}

check_page() {
  npm ci --prefix "$repository/tests/page" --ignore-scripts --no-audit --no-fund >/dev/null
  start_broker broker-a 0 "$addresses"
  await_broker broker-a-0
  check 'a topic is on the broker' soon admin success updateTopic -t orders -b "$(broker_address broker-a-0)" -r 4 -w 4
  check 'the page marks the broker as frozen, overdue and lost' browse
}
