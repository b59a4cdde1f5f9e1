name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Check that the tag is the version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Install the tools
        run: |
          rustup toolchain install
          rustup target add aarch64-unknown-linux-gnu
          rustup component add llvm-tools
          sudo apt-get update
          sudo apt-get install -y binutils-aarch64-linux-gnu debian-archive-keyring redis-tools
          python3 -m venv "$RUNNER_TEMP/zig"
          "$RUNNER_TEMP/zig/bin/pip" install cargo-zigbuild ziglang
          echo "$RUNNER_TEMP/zig/bin" >>"$GITHUB_PATH"
      - run: packages/build --portable --profile-guided
      - run: helm package packages/chart --destination target/packages
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          (cd target/packages && sha256sum -- * >SHA256SUMS)
          awk -v version="${GITHUB_REF_NAME#v}" '/^## / {on = $2 == version; next} on' CHANGELOG.md |
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file - target/packages/*
