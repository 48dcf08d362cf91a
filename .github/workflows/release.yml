name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  publish:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - name: Install the pinned toolchain
        run: rustup toolchain install && rustc --version

      # The programs must run on the C library of Ubuntu 22.04, which this image has.
      - name: Build the archive and the package
        run: |
          docker run --rm --env GITHUB_REF_NAME --workdir /src --volume "$PWD:/src" \
            --volume "$(rustc --print sysroot):/opt/rust:ro" buildpack-deps:jammy sh -ec '
              export PATH="/opt/rust/bin:$PATH"
              git config --global safe.directory /src
              .ci/setup
              deploy/package dist "$GITHUB_REF_NAME"'

      - name: Publish them
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file CHANGELOG.md dist/*
        env:
          GH_TOKEN: ${{ github.token }}
