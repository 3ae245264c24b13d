# shellcheck shell=bash
# Follows docs/deployment.md as printed, as a user with sudo on three machines. Sourced by scripts/package-test.sh.

machines=(a.example b.example c.example)

# page_part SECTION STEP: the lines of a numbered step.
page_part() {
  awk -v section="## $1" -v step="$2." '/^##/ { in_section = $0 == section } /^[0-9]+\. / { in_step = $1 == step } in_section && in_step' \
    "${repository:?}/docs/deployment.md"
}

# step_commands SECTION STEP...
step_commands() {
  local step
  for step in "${@:2}"; do page_part "$1" "$step" | sed -n 's/^ *\$ //p' | grep .; done
}

# as_operator MACHINE COMMANDS: in the unpacked tarball, and with a strict umask.
as_operator() { [ -n "$2" ] && docker exec --user operator1 "$1" bash -ec "umask 077; cd ~/raft-namesrv-*/; $2"; }

on_all() {
  local machine
  for machine in "${machines[@]}"; do as_operator "$machine" "$1" || return; done
}

prepare_machines() {
  local machine
  cp "$("$repository/scripts/dist.sh")" "${work:?}/packages/tarball.tar.gz" && docker network create machines || return
  for machine in "${machines[@]}"; do
    boot "$machine" --network machines --hostname "$machine" && docker exec "$machine" sh -ec '
      useradd --create-home operator1
      echo "operator1 ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/operator1
      sudo -u operator1 tar -C /home/operator1 -xzf /packages/tarball.tar.gz' || return
  done
}

write_settings() {
  local id secret settings
  secret=$(as_operator a.example 'cat peer-secret')
  settings=$(page_part 'Start a cluster' 3 | sed -n 's/^ *\([a-zA-Z]*=\)/\1/p')
  for id in 1 2 3; do
    as_operator "${machines[id - 1]}" "echo $secret >peer-secret; echo '${settings/nodeId=1/nodeId=$id}' >namesrv.properties" || return
  done
}

enable_backups() {
  docker exec a.example sh -ec "cd /home/operator1/raft-namesrv-*/; $(sed -n '/^## Scheduled backups/,/^## Upgrade/s/^\$ //p' "$repository/deploy/debian/README.md")"
}

# The page says to repeat the first query until the broker has registered.
survives_a_kill() {
  as_operator a.example "$(step_commands 'Check the cluster' 1 2 3 | sed '/route play-topic-0$/s/.*/for _ in {1..60}; do & \&\& break; sleep 1; done/')"
}

# replacement_commands LINES: those of docs/runbooks/members.md for systemd.
replacement_commands() { sed -n '/^#### Under systemd/,/^### /s/^\$ //p' "$repository/docs/runbooks/members.md" | sed -n "$1p"; }

replace_under_systemd() {
  as_operator c.example "echo $(as_operator a.example 'cat token') >token
    sudo systemctl stop raft-namesrv
    sudo rm -r /var/lib/raft-namesrv
    $(replacement_commands 1,4)
    raft-namesrv status --wait 60s --nodes-only --addr a.example:9876
    $(replacement_commands 5)
    sudo systemctl restart raft-namesrv
    raft-namesrv status --wait 60s --nodes-only --addr a.example:9876"
}

check_deploy_steps() {
  local section='Start a cluster'
  check 'three machines get the tarball' prepare_machines
  go_on
  check '  the program is installed' on_all "$(step_commands "$section" 1)"
  check '  a secret is made' as_operator a.example "$(step_commands "$section" 2)"
  check '  the settings are written' write_settings
  check '  the nodes start' on_all "$(step_commands "$section" 4)"
  check '  and form a cluster' prints 'one voter is tolerated' as_operator a.example "$(step_commands "$section" 5)"
  go_on
  check '  a backup is taken' as_operator a.example "$(step_commands "$section" 6 7)"
  check '  and more are scheduled' enable_backups
  check '  a node that has lost its data replaces itself' prints ' 103 +(voter|leader) ' replace_under_systemd
  check '  the cluster survives a killed node' survives_a_kill
}
