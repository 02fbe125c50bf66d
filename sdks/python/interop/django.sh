#!/bin/sh
# Runs the tests of Django on Django 6, without the backport: `django.sh PYTHON`, which is 3.12 or later.
# `cargo xtask sdks django` calls it with LEASEHOLD_BINARY and LEASEHOLD_TEST_POSTGRES.
set -eu
cd "$(dirname "$0")/.."
venv=$(mktemp -d)
trap 'rm -rf "$venv"' EXIT
"${1:?name the program of Python}" -m venv "$venv"
grep -v '^Django==' requirements-dev.txt >"$venv/constraints.txt"
"$venv/bin/pip" install --quiet --disable-pip-version-check --no-compile -c "$venv/constraints.txt" \
    '.[encryption]' Django==6.1.4 'psycopg[binary,pool]' pytest pytest-django
"$venv/bin/pytest" -q -p no:cacheprovider -m '' tests/test_django.py

# Wagtail installs the backport, so it comes after the tests that must work without it.
"$venv/bin/pip" install --quiet --disable-pip-version-check --no-compile Django==6.1.4 gunicorn==27.0.1 wagtail==8.1.1
"$venv/bin/pytest" -q -s -p no:cacheprovider tests/nightly_django.py
