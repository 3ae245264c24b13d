#!/usr/bin/env bash
# Builds the release tarball and its checksum in target/dist: the stripped binary, man pages, shell completions, a sample
# config, the manual, the licenses, and the scripts for a local cluster and chaos.
#   scripts/dist.sh [--deb [CARGO-DEB-OPTION...]]
# --deb  build the Debian package from the same files instead (needs cargo-deb: scripts/install-build-deps.sh package)
# BIN names the server's binary (default: that of scripts/portable.sh, which reads TARGET). Prints the path of the result.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

case "${1:-}" in
  -h | --help) usage; exit 0 ;;
  '' | --deb) ;;
  *) die "unknown argument $1; see --help" ;;
esac
packed=${BIN:-$("$repository/scripts/portable.sh")}
# This one writes the man pages, so it must run here.
BIN=${BIN:-$(TARGET='' "$repository/scripts/portable.sh")}
binary
packed=$(realpath "$packed") BIN=$(realpath "$BIN")
cd "$repository"
umask 022
# Cargo.toml names this directory in the package's assets.
stage=target/dist/stage

# completions SHELL FILE
completions() {
  mkdir -p "$(dirname "$stage/share/$2")"
  "$BIN" completions "$1" >"$stage/share/$2"
}

collect_files() {
  local manual=$stage/share/doc/raft-namesrv
  rm -rf "$stage"
  install -D "$packed" "$stage/bin/raft-namesrv"
  if prints '\.symtab' readelf --section-headers "$packed" >/dev/null; then strip "$stage/bin/raft-namesrv"; fi
  install scripts/mqnamesrv "$stage/bin/"
  install -D -m 0644 deploy/debian/namesrv.properties "$stage/etc/namesrv.properties"
  "$BIN" man "$stage/share/man/man1"
  completions bash bash-completion/completions/raft-namesrv
  completions zsh zsh/site-functions/_raft-namesrv
  completions fish fish/vendor_completions.d/raft-namesrv.fish
  # In the repository's layout, so that links between the pages stay valid.
  mkdir -p "$manual"
  cp -R README.md README.zh-CN.md SECURITY.md CHANGELOG.md CONTRIBUTING.md LICENSE THIRD-PARTY-NOTICES docker-compose.yml docs deploy "$manual"
  # shellcheck disable=SC2046  # the paths have no spaces
  cp --parents src/api/openapi/openapi.json $(grep -o '](\([a-z_]*/\)*[a-z_]*\.rs)' README.md | tr -d ']()' | sort -u) "$manual"
  mkdir "$stage/share/raft-namesrv"
  cp --parents scripts/{cluster,query,chaos/*,lib/{base,chaos,chaos-container,compose,processes}}.sh "$stage/share/raft-namesrv"
  chmod -R u=rwX,go=rX "$stage"
}

tarball() {
  local name
  name=raft-namesrv-$("$BIN" -V | awk '{ print $2 }')-${TARGET:-$(rustc --print host-tuple)}
  tar -C target/dist --sort=name --owner=0 --group=0 --numeric-owner --transform "s/^stage/$name/" \
    --mtime "@${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || echo 0)}" -czf "target/dist/$name.tar.gz" stage
  (cd target/dist && sha256sum "$name.tar.gz" >"$name.tar.gz.sha256")
  echo "$repository/target/dist/$name.tar.gz"
}

collect_files
if [ "${1:-}" = --deb ]; then
  PATH=$PATH:$cache/package/bin cargo deb --package raft-namesrv --no-build --no-strip "${@:2}"
else
  tarball
fi
