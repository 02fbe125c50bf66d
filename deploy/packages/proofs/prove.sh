#!/usr/bin/env bash
# Runs one proof in a new folder outside the checkout. `cargo xtask dist --prove` starts it with these variables:
#
#   PACKAGES    the packed files                 VERSION   their version
#   SOURCES     the sources that were packed     CACHE     a folder for Debian's programs and root
#   REPOSITORY  the git address of the sources   COMPILER  the C compiler with the oldest glibc
set -euo pipefail

fail() {
  echo "$*" >&2
  exit 1
}

# Prints the commands under a heading of the page on installing.
commands() {
  awk -v heading="## $1" '
    /^## / { inside = $0 == heading }
    /^```/ { code = $0 == "```sh"; next }
    inside && code { print; found = 1 }
    END { exit !found }
  ' "$SOURCES/docs/install.md" || fail "docs/install.md has no commands under \"$1\""
}

# Runs those commands in this shell.
follow() {
  commands "$1" >"$work/commands"
  # shellcheck source=/dev/null
  . "$work/commands"
}

prove_archive() {
  follow "The archive"
  grep -q '^======== .*libmimalloc-sys' LICENSE-THIRD-PARTY
}

prove_python() {
  follow "Python"
  [ "$(command -v leasehold)" = "$VIRTUAL_ENV/bin/leasehold" ]
  python "$SOURCES/deploy/packages/proofs/readme.py"
  python "$SOURCES/examples/tutorial.py" python

  # A platform without a binary gets the SDK alone.
  pip uninstall --quiet --yes leasehold leasehold-sdk
  pip install --quiet --no-index --find-links "$PACKAGES" "$PACKAGES"/other-platforms/*.whl
  python -c 'from leasehold import Client'
  [ ! -e "$VIRTUAL_ENV/bin/leasehold" ]
}

prove_git() {
  python3 -m venv .venv
  # shellcheck source=/dev/null
  . .venv/bin/activate
  follow "From a git address"
  tar -xzf "$PACKAGES"/leasehold-*.tar.gz --strip-components=1
  PATH="$PWD:$PATH" python "$SOURCES/deploy/packages/proofs/readme.py"
}

prove_npm() {
  # The files alone must do: no registry, and no script at the installation.
  npm_config_offline=true npm_config_ignore_scripts=true follow "Node"
  node -e 'require("leasehold").Client.name'
  python3 "$SOURCES/examples/tutorial.py" typescript
}

prove_workflow() {
  cd "$SOURCES"
  actionlint
  shellcheck deploy/packages/proofs/*.sh deploy/packages/debian/{postinst,prerm,postrm}
}

case $1 in
glibc | deb | image)
  if [ "$(id -u)" != 0 ]; then
    sudo --non-interactive true || fail "the proof $1 changes its root folder; run it as root, or after \`sudo -v\`"
    exec sudo --preserve-env env PATH="$PATH" bash "$0" "$1"
  fi
  # shellcheck source=deploy/packages/proofs/roots.sh
  . "$SOURCES/deploy/packages/proofs/roots.sh"
  ;;
esac

if command -v cargo || command -v rustc; then
  fail "the proofs need a PATH without Rust, which lies in a folder of the system here"
fi
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/project"
cd "$work/project"
export PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_PROGRESS_BAR=off npm_config_update_notifier=false
"prove_$1"
