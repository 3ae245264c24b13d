#!/usr/bin/env bash
# The Debian package in a container that runs systemd: built, installed, started, killed, backed up, upgraded and purged.
# Then the steps of docs/deployment.md, with the tarball in three such containers.
#   scripts/package-test.sh [--keep | --help]
# --keep  leave the working folder, with the package
# Runs as root and installs what is missing (scripts/install-build-deps.sh containers package). BIN names the server's
# binary (default: the release build). The last line is 'N passed, N failed'; the exit code is 1 if any failed.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"
. "$repository/tests/scripts/packaged.sh"
. "$repository/tests/scripts/deploy-steps.sh"
. "$repository/tests/environments/containers.sh"

prepare package "$@"
cleanup() {
  [ "$checks_failed" -eq 0 ] || on_host journalctl --no-pager --lines 30 || true
  docker rm --force host "${machines[@]}" >/dev/null 2>&1 || true
  docker network rm machines >/dev/null 2>&1 || true
  end_containers
}
trap cleanup EXIT

# build_package REVISION
build_package() {
  mkdir -p "$work/packages"
  "$repository/scripts/dist.sh" --deb --fast --compress-type gzip --compress-system \
    --deb-revision "$1" --output "$work/packages/$1.deb"
}

# boot NAME [OPTION...]
# Not privileged, so that this systemd leaves the machine's kernel settings alone. It only needs control groups to write.
boot() {
  docker run --detach --name "$1" "${@:2}" --env container=docker --cap-add SYS_ADMIN --security-opt apparmor=unconfined \
    --cgroupns private --tmpfs /run --tmpfs /run/lock --volume "$work/packages:/packages:ro" debian:bookworm-host \
    sh -c 'umount --recursive /sys/fs/cgroup && mount -t cgroup2 none /sys/fs/cgroup && exec /lib/systemd/systemd' \
    && eventually 60 prints '^(running|degraded)' docker exec "$1" systemctl is-system-running
}

on_host() { docker exec host "$@"; }

unit() { on_host systemctl show --value --property "$1" raft-namesrv; }

configure() {
  on_host sh -ec '
    head -c 32 /dev/urandom | base64 >peer-secret
    install -g raft-namesrv -m 0640 peer-secret /etc/raft-namesrv/
    printf "%s\n" nodeId=7 members=7=127.0.0.1:9976 peerSecretFile=/etc/raft-namesrv/peer-secret \
      >>/etc/raft-namesrv/namesrv.properties'
}

run_the_check() { on_host sh -ec "$(sed -n '/^## Upgrade/,$s/^\$ \(.*raft-namesrv-check\(.service\)\?\)$/\1/p' "$repository/deploy/debian/README.md")"; }

fails_the_check() { ! run_the_check; }

has_the_key() { eventually 60 prints '^kept$' on_host raft-namesrv kv get TEST key; }

backups=/var/backups/raft-namesrv

back_up() { on_host systemctl start raft-namesrv-backup.service; }

# backup_fails REASON
backup_fails() { ! back_up && eventually 30 prints "$1" on_host journalctl --unit raft-namesrv-backup; }

backup_files() { on_host find "$backups" -type f | sort; }

# backups_are FILES
backups_are() { diff <(echo "$1") <(backup_files); }

# replaced_oldest FILES: of these two, the older one is gone, and there is a new one.
replaced_oldest() { [ "$(backup_files | wc -l)" = 2 ] && [ "$(backup_files | head -n 1)" = "$(tail -n 1 <<<"$1")" ]; }

configure_backups() {
  on_host sh -ec '
    install -g raft-namesrv -m 0640 /dev/null /etc/raft-namesrv/backup-token
    raft-namesrv users put backup --role operator --token-file token >/etc/raft-namesrv/backup-token
    echo BACKUP_KEEP=2 >>/etc/raft-namesrv/environment
    mkdir /etc/systemd/system/raft-namesrv-backup.timer.d
    printf "%s\n" [Timer] OnCalendar= OnActiveSec=1 AccuracySec=1 RandomizedDelaySec=0 \
      >/etc/systemd/system/raft-namesrv-backup.timer.d/soon.conf
    systemctl daemon-reload'
}

backup_unit() { on_host systemctl show --value --property ActiveState "raft-namesrv-backup.$1"; }

start_any_daemon
check 'the package builds' build_package 1
check '  and a later revision of it' build_package 2
go_on
dpkg-deb --extract "$work/packages/1.deb" "$work/files"
check '  it has man pages' prints '^\.TH' zcat "$work/files/usr/share/man/man1/raft-namesrv-serve.1.gz"
check '  and completions' test -s "$work/files/usr/share/bash-completion/completions/raft-namesrv"
check '  and the runbooks' test -s "$work/files/usr/share/doc/raft-namesrv/docs/runbooks/README.md"
check '  whose links are valid' links_are_valid "$work/files/usr/share/doc/raft-namesrv"
check '  it has the licenses' has_licenses "$work/files/usr/share/doc/raft-namesrv"
check '  and depends on the C library' prints libc6 dpkg-deb --field "$work/packages/1.deb" Depends
check_packaged_scripts "$work/files/usr"
check 'a base image with systemd is imported' import_base_image bookworm-host --include=systemd,sudo
go_on
check 'systemd boots' boot host
check 'the package installs' on_host apt-get install --yes /packages/1.deb
go_on
check '  and starts nothing' prints '^inactive$' unit ActiveState
check '  the data directory is private' prints '^raft-namesrv 700$' on_host stat -c '%U %a' /var/lib/raft-namesrv
check '  systemd accepts the units' on_host systemd-analyze verify --man=no raft-namesrv.service raft-namesrv-backup.{service,timer}
check '  backups are off' prints '^disabled$' on_host systemctl is-enabled raft-namesrv-backup.timer
check 'the node is configured' configure
check '  and started' on_host systemctl enable --now raft-namesrv
check '  it becomes ready' eventually 60 on_host raft-namesrv probe
go_on
check '  under its own user' prints '^raft-namesrv$' on_host stat -c %U "/proc/$(unit MainPID)"
check '  with the id from its file' prints '^ *7 ' on_host raft-namesrv members list
check '  and logs to the journal' eventually 30 prints 'boot success' on_host journalctl --unit raft-namesrv
check 'a key is put' on_host raft-namesrv kv put TEST key kept
check 'root makes a token' on_host sh -c 'umask 077; raft-namesrv token root --add-to /var/lib/raft-namesrv/http-tokens >token'

on_host sh -c "kill -9 $(unit MainPID)"
check 'systemd restarts a killed node' eventually 30 prints '^1$' unit NRestarts
check '  which has the key' has_the_key

has_restarted_times() { [ "$(unit NRestarts)" -ge "$1" ]; }
on_host sh -c "chmod 000 /var/lib/raft-namesrv/marker; kill -9 $(unit MainPID)"
check 'systemd keeps restarting a node that cannot read its data' eventually 60 has_restarted_times 8
on_host chmod 600 /var/lib/raft-namesrv/marker
check '  until it can' has_the_key

before=$(unit MainPID)
check 'the package is upgraded' on_host apt-get install --yes /packages/2.deb
check '  while the node runs on' prints "^$before$" unit MainPID
check '  and keeps the settings' on_host grep -x nodeId=7 /etc/raft-namesrv/namesrv.properties
on_host sh -ec 'install -m 640 -g raft-namesrv /etc/raft-namesrv/peer-secret /home/secret
  cp /etc/raft-namesrv/namesrv.properties usual.properties
  sed -i "s|^peerSecretFile=.*|peerSecretFile=/home/secret|" /etc/raft-namesrv/namesrv.properties'
check "  the README's check fails for a file that the unit hides" fails_the_check
check '    and names it' eventually 10 prints /home/secret on_host journalctl --unit raft-namesrv-check --since -1min
on_host cp usual.properties /etc/raft-namesrv/namesrv.properties
check '  it passes otherwise' run_the_check
check '  and says so' eventually 10 prints 'node 7 would start' on_host journalctl --unit raft-namesrv-check --since -1min
check 'the node is restarted' on_host systemctl restart raft-namesrv
check '  and has the key' has_the_key
check '  and takes the token' on_host raft-namesrv backup first.backup --token-file token

check 'a scheduled backup fails without its token' backup_fails 'backup-token: No such file'
check 'backups are configured' configure_backups
check '  the service stores one' back_up
check '  and another' back_up
go_on
before=$(backup_files)
check '  the timer is enabled' on_host systemctl enable --now raft-namesrv-backup.timer
check '  and its backup replaces the oldest' eventually 60 replaced_oldest "$before"
check '  the service ends' eventually 60 prints '^inactive$' backup_unit service
before=$(backup_files)
newest=$(tail -n 1 <<<"$before")
check '  the file is valid' prints '^kv entries +3$' on_host raft-namesrv backup show "$newest"
check '  and private' prints '^raft-namesrv 600$' on_host stat -c '%U %a' "$newest"
check '  like its directory' prints '^raft-namesrv 700$' on_host stat -c '%U %a' "$backups"
check '  the cluster has recorded it' prints '^[0-9]+$' on_host raft-namesrv kv get RAFT_NAMESRV_BACKUP storedAtUnixSeconds
on_host raft-namesrv users delete backup --force --token-file token >/dev/null
check 'a backup fails once its token is revoked' backup_fails 'valid token'
check '  and deletes nothing' backups_are "$before"

check 'the package is purged' on_host apt-get purge --yes raft-namesrv
check '  which stops the node' prints '^inactive$' unit ActiveState
check '  and keeps its data' on_host test -s /var/lib/raft-namesrv/marker
check '  and the backups' backups_are "$before"
check '  but stops the timer' prints '^inactive$' backup_unit timer
check '  and disables it' on_host test ! -L /etc/systemd/system/timers.target.wants/raft-namesrv-backup.timer

check_deploy_steps
summary
