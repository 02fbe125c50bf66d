# Packs and proves each platform on a machine of its own. A tag also publishes.
#
# UNTESTED: this workflow has never run. Only actionlint has checked it. docs/install.md lists what it needs first.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  pack:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: linux-x64, runner: ubuntu-24.04}
          - {name: linux-arm64, runner: ubuntu-24.04-arm}
          - {name: musl-x64, runner: ubuntu-24.04, option: --musl}
          - {name: musl-arm64, runner: ubuntu-24.04-arm, option: --musl}
          - {name: darwin-x64, runner: macos-15-intel}
          - {name: darwin-arm64, runner: macos-15}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        if: github.ref_type == 'tag'
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: rustup toolchain install
      - name: Install musl
        if: matrix.option == '--musl'
        run: |
          sudo apt-get update
          sudo apt-get install --yes musl-tools
          rustup target add "$(uname -m)-unknown-linux-musl"
      - name: Install PostgreSQL for the tutorial, and GNU tar
        if: runner.os == 'macOS'
        run: |
          brew install postgresql@17 gnu-tar
          echo "$(brew --prefix postgresql@17)/bin" >>"$GITHUB_PATH"
      - run: cargo xtask dist ${{ matrix.option }} --prove
      - name: Run the wheel on Alpine
        if: matrix.option == '--musl'
        run: >-
          docker run --rm --volume "$PWD/target/packages:/packages" python:3.11-alpine
          sh -ec 'pip install /packages/*.whl; leasehold demo'
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.name }}
          path: target/packages

  publish:
    if: github.ref_type == 'tag'
    needs: pack
    runs-on: ubuntu-24.04
    environment: release
    permissions:
      contents: write
      id-token: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          path: packed
      - name: Sort the files
        run: |
          mkdir wheels files
          cp packed/linux-x64/leasehold_sdk-*.whl packed/*/leasehold-*.whl wheels/
          cp packed/linux-x64/other-platforms/*.whl wheels/
          cp packed/*/*.tar.gz packed/*/*.deb packed/*/*.oci.tar files/
          cd files
          sha256sum leasehold* >SHA256SUMS
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          packages-dir: wheels
      # Trusted publishing needs npm 11.5.1 or later, which Node 24 brings.
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      # The binaries go first. npm skips an optional dependency that is missing, and a lock file keeps that gap.
      - name: Publish to npm
        run: |
          for package in ./packed/*/leasehold-{linux,darwin}-*.tgz ./packed/linux-x64/leasehold-[0-9]*.tgz; do
            npm publish --access public "$package"
          done
      - name: Publish the other files
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes files/*
