# shellcheck shell=sh disable=SC2154  # the script sets $repository
# Messages, and finding the server's binary. Users' scripts source this, so it is POSIX sh.

repository=$(CDPATH='' cd -- "$repository" && pwd)

# Some shells' echo interprets backslashes.
say() { printf '%s\n' "$*"; }

die() {
  say "${0##*/}: $*" >&2
  exit 2
}

# The comment block at the top of the running script.
usage() { sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0"; }

# Prints its argument as one word of a shell command.
quoted() {
  case $1 in
    '' | *[!A-Za-z0-9_./:,=@%+-]*) say "'$(say "$1" | sed "s/'/'\\\\''/g")'" ;;
    *) say "$1" ;;
  esac
}

# Exports BIN, which is the release build unless it is set.
binary() {
  if [ -z "${BIN:-}" ]; then
    (cd "$repository" && cargo build --release --locked) >&2
    BIN=${CARGO_TARGET_DIR:-$repository/target}/release/raft-namesrv
  fi
  [ -x "$BIN" ] || die "$BIN is no executable file (BIN names the server's binary)"
  export BIN
}

# The tarball and the package have the scripts in PREFIX/share/raft-namesrv, and their binary in PREFIX/bin.
is_packaged() { [ "${repository%/share/raft-namesrv}" != "$repository" ] && [ ! -e "$repository/Cargo.toml" ]; }

find_installed() { { is_packaged && PATH=${repository%/*/*}/bin command -v raft-namesrv; } || command -v raft-namesrv; }

can_get_binary() { [ -n "${BIN:-}" ] || find_installed || { ! is_packaged && command -v cargo; }; } >/dev/null

# Like `binary`, but prefers an installed one. A test of this checkout must not, because that one may be older.
installed_binary() {
  can_get_binary || die "raft-namesrv is not on the PATH, and cannot be built here; install it, or set BIN"
  if [ -z "${BIN:-}" ]; then
    BIN=$(find_installed) || true
    say "using ${BIN:-the release build of this checkout}; set BIN for another binary" >&2
  fi
  binary
}

# Reads the table of `raft-namesrv status` and gives the number of the leader, the one of the newest term should two
# claim to be it.
leader_in_status() { awk '$3 == "leader" && $4 >= term { term = $4; node = $2 } END { if (!node) exit 1; print node }'; }
