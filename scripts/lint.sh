#!/usr/bin/env bash
# Runs the linters and type checkers for everything but Rust (that is `make lint`).
#   scripts/lint.sh [LANGUAGE...]        without a language: all
# shell       shellcheck
# python      ruff; mypy outside tests/
# javascript  eslint; tsc outside tests/, with the types of the OpenAPI document
# go          go vet
# The files in scripts/lint/exempt.txt are not checked. Needs scripts/install-build-deps.sh lint, and Python 3.15, Node.js 26 and Go 1.27.
# The last line is 'N passed, N failed'; the exit code is 1 if any failed.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib/common.sh"

for language in "$@"; do
  case "$language" in
    -h | --help) usage; exit 0 ;;
    shell | python | javascript | go) ;;
    *) die "unknown argument $language; see --help" ;;
  esac
done
[ $# -gt 0 ] || set -- shell python javascript go
cd "$repository"
# openapi-typescript calls the API of TypeScript 5, so the checker is installed under another name.
PATH=$cache/lint/bin:$repository/scripts/lint/node_modules/typescript-native/bin:$repository/scripts/lint/node_modules/.bin:$PATH

# files PATHSPEC...: tracked and new files that are not exempt.
files() {
  local file
  git ls-files --cached --others --exclude-standard -- "$@" | while IFS= read -r file; do
    if [ -f "$file" ] && ! grep -qxF -e "$file" scripts/lint/exempt.txt; then echo "$file"; fi
  done
}

# lint FILES COMMAND...: runs the command on a list of files, one per line, unless it is empty.
lint() {
  local list
  if [ -z "$1" ]; then
    echo "$2: no files to check"
    return
  fi
  command -v "$2" >/dev/null || die "$2 is not installed; run scripts/install-build-deps.sh lint"
  mapfile -t list <<<"$1"
  check "$2: ${#list[@]} files" "${@:2}" "${list[@]}"
}

go_vet() {
  local file
  for file in "$@"; do go -C "${file%/*}" vet . || return; done
}

for language in "$@"; do
  case "$language" in
    shell) lint "$(files '*.sh' .ci/run scripts/mqnamesrv)" shellcheck -x ;;
    python)
      lint "$(files '*.py')" ruff check --no-cache --target-version py315
      lint "$(files '*.py' ':!tests/')" mypy --strict --allow-untyped-calls --follow-imports=silent --cache-dir=/dev/null
      ;;
    javascript)
      npm ci --prefix scripts/lint --ignore-scripts --no-audit --no-fund >/dev/null
      openapi-typescript src/api/openapi/openapi.json --output src/http_port/page/openapi.d.ts >/dev/null
      lint "$(files '*.js' '*.mjs')" eslint --config scripts/lint/eslint.config.js
      lint "$(files '*.js' '*.mjs' '*.ts' ':!tests/')" tsc --noEmit --strict --allowJs --checkJs --skipLibCheck \
        --target es2022 --module nodenext
      ;;
    go) lint "$(files '*.go')" go_vet ;;
  esac
done
summary
