# shellcheck shell=bash disable=SC2154  # variables of common.sh and of the test
# Sourced by the tests of the tarball and the package.

# check_packaged_scripts PREFIX: they run without the checkout, cargo or an installed binary.
check_packaged_scripts() {
  local scripts=$1/share/raft-namesrv/scripts home=$work/home as_user
  mkdir "$home"
  pick_ports ';'
  as_user=(env -i -C "$home" HOME="$home" PATH=/usr/bin:/bin BASE_PORT="$base_port")
  check '  cluster.sh starts three nodes' "${as_user[@]}" "$scripts/cluster.sh" start
  spawn play "$1/bin/raft-namesrv" play --addr "$addresses"
  check '  query.sh finds a topic there' eventually 60 "${as_user[@]}" "$scripts/query.sh" play-topic-0
  end play
  check '  cluster.sh stops them' prints '^stopped node 3' "${as_user[@]}" "$scripts/cluster.sh" stop
  # A busy machine can make the run inconclusive.
  check '  kill-leader.sh runs' prints '^(pass|inconclusive): .*faults: 1$' "${as_user[@]}" "$scripts/chaos/kill-leader.sh" --rounds 1
  check '  none of them wrote to the installation' test "$(ls "$scripts/..")" = scripts
}
