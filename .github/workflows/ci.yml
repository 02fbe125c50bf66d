# Runs `.ci/run` on Debian 12, whose packages have all servers that the tests fetch.
#
# UNTESTED: this workflow has never run. Only actionlint has checked it.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    container:
      image: rust:1-bookworm
      # The tests kill processes, whose children need an init to collect them.
      options: --init --shm-size=1g
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: .ci/run
