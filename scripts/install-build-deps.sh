#!/usr/bin/env bash
# Installs with apt what a part of this project needs from the system, and nothing that is there already.
#   scripts/install-build-deps.sh GROUP...
# Groups: build       a C compiler, linker and make, for cargo build (the image's builder stage and CI)
#         lint        shellcheck; ruff and mypy (by pip), for scripts/lint.sh
#         dist        Zig and cargo-zigbuild (by pip), for scripts/portable.sh
#         arm64       Rust's library (by rustup) and a C compiler for arm64, qemu and jq, for scripts/arm64-test.sh
#         macos       Rust's library for macOS (by rustup), for scripts/macos-test.sh
#         old-glibc   glibc 2.17 (conda-forge, by micromamba), for scripts/install-test.sh
#         monitoring  Prometheus, promtool, curl and jq, for scripts/monitoring-test.sh
#         page        Chromium and a font, for scripts/page-test.sh
#         interop     OpenSSL, ip, socat, jq, HAProxy, nft, for scripts/interop.sh and the other scripts that run RocketMQ
#         containers  dockerd, debootstrap, for scripts/compose-test.sh
#         compose     BusyBox; Compose 2 (conda-forge, by micromamba), for scripts/compose-test.sh
#         kubernetes  etcd, CNI plugins; Kubernetes, Helm, CoreDNS (conda-forge, by micromamba), for scripts/kubernetes-test.sh
#         package     dpkg-shlibdeps; cargo-deb (by cargo), for scripts/package-test.sh
#         supply-chain  jq; cargo-deny and syft (conda-forge, by micromamba); cargo-about (by cargo), for scripts/supply-chain.sh
#         fuzz        a C++ compiler; cargo-fuzz (by cargo), for scripts/fuzz.sh
#         shells      dash, BusyBox and ps, for tests/scripts/shells.sh
#         dead-host   ip and network namespaces, for scripts/dead-host-test.sh
#         power-cut   mkfs.ext4 and loop devices, for scripts/power-cut.sh
# Needs root only when something is missing. Rust itself comes from rustup (rust-toolchain.toml names the version).
# It installs no other language, since apt has older releases than CONTRIBUTING.md asks for.
set -euo pipefail

usage() { sed -n '2,/^set /p' "$0" | sed -n 's/^# \{0,1\}//p'; }

# Tools that Debian lacks go here, in a folder for each group.
cache=${XDG_CACHE_HOME:-${HOME:-/var/cache}/.cache}/raft-namesrv

# need COMMAND PACKAGE...: remember the packages when the command is not there.
missing=()
need() {
  local command=$1
  shift
  PATH="$PATH:/usr/sbin:/sbin" command -v "$command" >/dev/null || missing+=("$@")
}

# from_pip GROUP COMMAND PACKAGE...: installs the packages into the group's folder, unless the command is there.
from_pip() {
  [ ! -x "$cache/$1/bin/$2" ] || return 0
  python3 -m venv "$cache/$1"
  "$cache/$1/bin/pip" install --quiet --disable-pip-version-check "${@:3}"
}

# rust_target TARGET: in the checkout, so that rustup adds it to the toolchain of rust-toolchain.toml.
rust_target() { (cd "$(dirname "$0")" && rustup --quiet target add "$1"); }

[ $# -gt 0 ] || { usage >&2; exit 2; }
for group in "$@"; do
  case "$group" in
    -h | --help) usage; exit 0 ;;
    build)
      need cc gcc libc6-dev
      need make make
      ;;
    lint)
      need shellcheck shellcheck
      from_pip lint mypy ruff==0.17.8 mypy==2.5.0
      ;;
    dist) from_pip dist cargo-zigbuild ziglang==0.17.1 cargo-zigbuild==0.25.1 ;;
    arm64)
      rust_target aarch64-unknown-linux-gnu
      need aarch64-linux-gnu-gcc gcc-aarch64-linux-gnu libc6-dev-arm64-cross
      need qemu-aarch64-static qemu-user-static
      need jq jq
      ;;
    macos) rust_target aarch64-apple-darwin ;;
    old-glibc)
      [ -d "$cache/old-glibc" ] || micromamba create --quiet --yes --prefix "$cache/old-glibc" --channel conda-forge sysroot_linux-64=2.17
      ;;
    monitoring)
      need prometheus prometheus
      need promtool prometheus
      need curl curl
      need jq jq
      ;;
    page) need chromium chromium fonts-dejavu-core ;;
    interop)
      need openssl openssl
      need ip iproute2
      need unshare util-linux
      need socat socat
      need haproxy haproxy
      need nft nftables
      need jq jq
      ;;
    containers)
      need dockerd docker.io
      need iptables iptables
      need debootstrap debootstrap
      ;;
    compose)
      need busybox busybox
      # Version 2 has BuildKit's client built in.
      [ -x "$cache/compose/bin/docker-compose" ] || micromamba create --quiet --yes --prefix "$cache/compose" \
        --channel conda-forge docker-compose=2.40
      ;;
    kubernetes)
      need etcd etcd-server
      need /usr/lib/cni/bridge containernetworking-plugins
      need ip iproute2
      need jq jq
      need openssl openssl
      [ -x "$cache/kubernetes/bin/coredns" ] || micromamba create --quiet --yes --prefix "$cache/kubernetes" \
        --channel conda-forge kubernetes-{server,node,client}=1.34 kubernetes-helm=4 coredns
      ;;
    package)
      need dpkg-shlibdeps dpkg-dev
      # Not optimized: it compiles in a third of the time, and packs one file.
      [ -x "$cache/package/bin/cargo-deb" ] \
        || cargo install --quiet --locked --debug --root "$cache/package" --version 3.8.0 cargo-deb
      ;;
    supply-chain)
      need jq jq
      [ -x "$cache/supply-chain/bin/syft" ] || micromamba create --quiet --yes --prefix "$cache/supply-chain" \
        --channel conda-forge cargo-deny=0.19 syft=1
      # Only the crates that compare texts are optimized, which is the quickest for one run.
      [ -x "$cache/notices/bin/cargo-about" ] || cargo install --quiet --locked --debug --root "$cache/notices" --version 0.9.3 \
        --features cli --config=profile.dev.{debug,debug-assertions,overflow-checks}=false \
        --config=profile.dev.package.{spdx,regex-automata,memchr,unicode-normalization}.opt-level=3 cargo-about
      ;;
    fuzz)
      need c++ g++
      [ -x "$cache/fuzz/bin/cargo-fuzz" ] || cargo install --quiet --locked --debug --root "$cache/fuzz" --version 0.13.2 cargo-fuzz
      ;;
    shells)
      need dash dash
      need busybox busybox
      need ps procps
      ;;
    dead-host)
      need ip iproute2
      need unshare util-linux
      need setpriv util-linux
      ;;
    power-cut)
      need mkfs.ext4 e2fsprogs
      need losetup mount
      ;;
    *) echo "unknown group '$group'; see $0 --help" >&2; exit 2 ;;
  esac
done

if [ ${#missing[@]} -gt 0 ]; then
  echo "installing: ${missing[*]}"
  export DEBIAN_FRONTEND=noninteractive
  # apt fails while another apt runs, and CI installs from two processes.
  exec 9<"$0"
  flock 9
  apt-get update -qq
  apt-get install -y -qq --no-install-recommends "${missing[@]}" >/dev/null 9<&-
fi
