name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      budget:
        description: How long the suite runs
        default: 60m

permissions:
  contents: read

concurrency:
  group: nightly
  cancel-in-progress: false

jobs:
  suite:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      CARGO_TARGET_DIR: /home/runner/.cache/breakwater-target
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false

      # Ubuntu 24.04 lets no ordinary program use user namespaces, in which the nodes live.
      - name: Allow user namespaces
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0

      - name: Install the pinned toolchain
        run: rustup toolchain install && rustc --version

      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            ~/.cache/breakwater-target
          key: cargo-${{ runner.os }}-${{ hashFiles('rust-toolchain.toml') }}-${{ hashFiles('Cargo.lock') }}
          restore-keys: |
            cargo-${{ runner.os }}-${{ hashFiles('rust-toolchain.toml') }}-

      # What earlier nights found says what comes first tonight, and makes the trend.
      - uses: actions/cache@v4
        with:
          path: results/nightly
          key: nightly-${{ github.run_id }}
          restore-keys: nightly-

      - name: Build
        run: .ci/setup && cargo build -p harness

      - name: Run the suite
        run: cargo run -p harness -- suite nightly --fresh --budget "$BUDGET"
        env:
          BUDGET: ${{ inputs.budget || '60m' }}

      - name: Look for violations that no run of the suite shows
        if: ${{ !cancelled() }}
        run: cargo run -p harness -- hunt --budget 20m

      - name: Keep the findings of the search
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: hunt-results
          path: results/hunt
          retention-days: 30

      # Runs with the same seed must be the same, byte for byte.
      - name: Repeat runs in the sealed world
        run: cargo run -p harness -- sealed-check --system store --pairs 5

      # Histories and logs of valid runs are not worth the room.
      - name: Forget the data of old nights
        if: always()
        run: |
          find results/nightly -mindepth 1 -maxdepth 1 -type d -mtime +30 -exec rm -rf {} +
          find results/nightly -name 'history.jsonl' -mtime +2 -delete

      - name: Keep the results
        if: always()
        uses: actions/upload-artifact@v4
        with:
          name: nightly-results
          path: results/nightly
          if-no-files-found: error
          retention-days: 30

      - name: Prepare the pages
        if: always()
        uses: actions/upload-pages-artifact@v3
        with:
          path: results/nightly

  publish:
    needs: suite
    if: always() && github.event_name == 'schedule'
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
    steps:
      - uses: actions/deploy-pages@v4
