# Packs and proves each platform on a machine of its own. A tag also publishes, once CI has passed.
# Publishing skips what exists, so a failed job can be run again.
#
# UNTESTED: this workflow has never run. Only actionlint has checked it. docs/internals/releasing.md lists its needs.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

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
          overwrite: true

  publish:
    if: github.ref_type == 'tag'
    needs: [ci, pack]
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
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # The binaries go first. npm skips an optional dependency that is missing, and a lock file keeps that gap.
      - name: Publish to npm
        run: |
          for package in ./packed/*/leasehold-{linux,darwin}-*.tgz ./packed/linux-x64/leasehold-[0-9]*.tgz; do
            release=$(tar -xzOf "$package" package/package.json | jq --raw-output '.name + "@" + .version')
            if [ -n "$(npm view "$release" version 2>/dev/null)" ]; then
              echo "$release is already published"
            else
              npm publish --access public "$package"
            fi
          done
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          packages-dir: wheels
          skip-existing: true
      # The release stays a draft until it has all files.
      - name: Publish the other files
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          tag=$GITHUB_REF_NAME
          gh release view "$tag" || gh release create "$tag" --draft --verify-tag --generate-notes
          is_draft=$(gh release view "$tag" --json isDraft --jq .isDraft)
          if [ "$is_draft" = true ]; then
            gh release upload "$tag" --clobber files/*
            gh release edit "$tag" --draft=false
          fi
