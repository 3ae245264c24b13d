# shellcheck shell=bash disable=SC2154  # variables of common.sh
# Sourced by the tests with containers: a Docker daemon of the test's own, and images that need no registry.

# prepare GROUP [ARGUMENT]: reads the script's argument, installs the group's tools, and makes the working folder.
prepare() {
  keep=no
  case "${2:-}" in
    -h | --help) usage; exit 0 ;;
    --keep) keep=yes ;;
    '') ;;
    *) die "unknown argument $2; see --help" ;;
  esac
  [ "$(id -u)" = 0 ] || die "a Docker daemon needs root"
  "$repository/scripts/install-build-deps.sh" containers
  "$repository/scripts/install-build-deps.sh" "$1"
  binary
  work=$(mktemp -d)
  export DOCKER_HOST=unix://$work/docker.sock DOCKER_BUILDKIT=1 DOCKER_CONFIG=$work/config
  PATH=$cache/$1/bin:/usr/bin:$PATH:/usr/sbin:/sbin
}

end_containers() {
  end_all TERM
  if [ "$keep" = yes ]; then echo "logs are in $work"; else rm -rf "$work"; fi
}

# --- the daemon and the base image

start_daemon() {
  # shellcheck disable=SC2016  # expanded by the inner shell
  spawn dockerd unshare --net sh -c 'ip link set lo up && exec dockerd "$@"' dockerd \
    --data-root "$work/docker" --exec-root "$work/exec" --pidfile "$work/docker.pid" --host "$DOCKER_HOST" "$@"
  wait_until 30 docker version
}

# A kernel without the iptables modules still has bridges, and Docker's own proxy for published ports.
# shellcheck disable=SC2120  # only memory-limit.sh passes options
start_any_daemon() {
  start_daemon "$@" && return
  end dockerd
  start_daemon "$@" --iptables=false --ip6tables=false && return
  die "no Docker daemon starts here: $(tail -n 5 "$work/dockerd.out")"
}

# import_base_image TAG [OPTION...]: makes debian:TAG, with these options of debootstrap.
import_base_image() {
  local archive=$cache/debian-$1.tar
  if [ ! -f "$archive" ]; then
    mkdir -p "$cache"
    debootstrap --variant=minbase "${@:2}" bookworm "$work/root" >"$work/debootstrap.out" 2>&1 \
      || die "debootstrap failed: $(tail -n 3 "$work/debootstrap.out")"
    rm -rf "$work/root"/var/{cache/apt,lib/apt/lists}/* "$work/root"/usr/share/{doc,man,locale}/*
    tar -C "$work/root" -cf "$archive.part" .
    mv "$archive.part" "$archive"
    rm -rf "$work/root"
  fi
  docker import "$archive" "debian:$1"
}

build_image() {
  mkdir -p "$work/context"
  cp "$BIN" "$work/context/raft-namesrv"
  docker build --build-arg BINARY_FROM=prebuilt --tag raft-namesrv --file "$repository/Dockerfile" "$work/context"
}

start_daemon_with_image() {
  start_any_daemon
  check 'the base image is imported' import_base_image bookworm-slim
  go_on
  check 'the image builds' build_image
  go_on
}
