name: tools
description: Prepares a container of the image rust for the checks, which fetch all else themselves.

runs:
  using: composite
  steps:
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    - shell: bash
      run: |
        # The checkout belongs to the runner's user, and the container runs as root.
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        rustup toolchain install
        rustup component add clippy rustfmt
