# Runs each stage of `cargo xtask nightly` on a machine of its own. A stage draws new seeds, and prints how to repeat them.
#
# UNTESTED: this workflow has never run. Only actionlint has checked it.
name: nightly

on:
  schedule:
    - cron: "23 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    # Naming the shell turns pipefail on.
    shell: bash

jobs:
  # Follows the README up to the installed packages, on a machine with its own Python and Node and no micromamba.
  first-run:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: cargo xtask demo
      - run: |
          eval "$(sed -n '/^cargo xtask pack$/,/^pip install/p' README.md)"
          leasehold --version
          python -c 'from leasehold import Worker'
          npm install "$PACKAGES"/*.tgz
          node_modules/.bin/leasehold --version

  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    outputs:
      stages: ${{ steps.list.outputs.stages }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - id: list
        run: |
          stages=$(cargo xtask nightly --list | jq --raw-input --null-input --compact-output '[inputs]')
          echo "stages=$stages" >>"$GITHUB_OUTPUT"

  stage:
    name: ${{ matrix.stage }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
    runs-on: ubuntu-24.04
    container:
      image: rust:1-bookworm
      # As in ci.yml. The proofs of the packages also mount file systems.
      options: --init --shm-size=1g --privileged
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The proofs of upgrades build older commits.
          fetch-depth: 0
      - uses: ./.github/actions/tools
      - run: cargo xtask nightly "$STAGE"
        env:
          STAGE: ${{ matrix.stage }}
