name: ci

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

# A group keeps one waiting run only, so each commit of main has a group of its own.
concurrency:
  group: ci-${{ github.event.pull_request.number || github.sha }}
  cancel-in-progress: true

env:
  CARGO_TARGET_DIR: ${{ github.workspace }}/target

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - uses: ./.github/actions/prepare

      - name: Run the linters, and the tests of the quick and ci tiers
        run: .ci/run

  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - name: Check advisories, licences and sources with cargo-deny
        uses: EmbarkStudios/cargo-deny-action@v2
