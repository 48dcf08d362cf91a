# docs/reference/nightly.md has the settings that the repository needs.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      budget:
        description: Time for the suite in each shard; at most 4h together with the search
        default: 60m
      hunt-budget:
        description: Time for the search in each shard
        default: 20m
      bug:
        description: A planted bug, to see that a night can fail
      new-baseline:
        description: Accept the figures of this night, after an intended slowdown
        type: boolean

permissions:
  contents: read

# Each night builds on the results of the one before.
concurrency:
  group: nightly-${{ github.ref }}
  cancel-in-progress: false

env:
  CARGO_TARGET_DIR: ${{ github.workspace }}/target
  HARNESS: ${{ github.workspace }}/program/harness
  # Readers of the summaries repeat failures in a checkout of their own.
  BREAKWATER_COMMAND: cargo run --profile checked -p harness --
  RESULTS_KEY: results-${{ github.run_id }}-${{ github.run_attempt }}
  RESULTS: |
    results/nightly
    results/hunt

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - uses: ./.github/actions/prepare

      - name: Build the harness
        run: cargo build --locked --profile checked -p harness --bin harness

      - uses: actions/upload-artifact@v7
        with:
          name: program
          path: target/checked/harness
          overwrite: true
          retention-days: 3

  shard:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      # A violation in one shard must not cancel the others.
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - uses: actions/download-artifact@v7
        with:
          name: program
          path: program

      - name: Install packages, and allow user namespaces and FUSE
        run: chmod +x "$HARNESS" && .ci/setup --runner

      - name: Restore earlier nights
        uses: actions/cache/restore@v5
        with:
          path: ${{ env.RESULTS }}
          key: ${{ env.RESULTS_KEY }}
          restore-keys: results-

      - name: Run a shard of the suite and of the search
        run: .ci/nightly run
        env:
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
          SUITE_BUDGET: ${{ inputs.budget }}
          HUNT_BUDGET: ${{ inputs.hunt-budget }}
          BUG: ${{ inputs.bug }}

      - name: Upload the runs of a failed sealed-check
        if: failure() && hashFiles('results/sealed-check/**') != ''
        uses: actions/upload-artifact@v7
        with:
          name: sealed-check-${{ github.run_attempt }}
          path: results/sealed-check
          retention-days: 14

      - name: Upload the shard
        if: always() && hashFiles('shard-*.tar.gz') != ''
        uses: actions/upload-artifact@v7
        with:
          name: shard-${{ matrix.shard }}
          path: shard-*.tar.gz
          compression-level: 0
          overwrite: true
          retention-days: 3

  night:
    needs: [build, shard]
    if: ${{ !cancelled() && needs.build.result == 'success' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    outputs:
      site: ${{ steps.site.outcome == 'success' && format('site-{0}', github.run_attempt) || '' }}
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - uses: actions/download-artifact@v7
        with:
          name: program
          path: program

      - uses: actions/download-artifact@v7
        with:
          pattern: shard-*
          merge-multiple: true

      - name: Restore earlier nights
        id: restore
        uses: actions/cache/restore@v5
        with:
          path: ${{ env.RESULTS }}
          key: ${{ env.RESULTS_KEY }}
          restore-keys: results-

      - name: Merge the shards
        run: |
          export BREAKWATER_SITE_URL="${SITE_URL:-https://$GITHUB_REPOSITORY_OWNER.github.io/${GITHUB_REPOSITORY#*/}}"
          chmod +x "$HARNESS" && .ci/nightly merge
        env:
          SITE_URL: ${{ vars.SITE_URL }}
          NEW_BASELINE: ${{ inputs.new-baseline && 'yes' || '' }}

      - name: Pack this night, prune, and export the site
        if: always() && steps.restore.outcome == 'success'
        run: .ci/nightly export

      # actions/cache alone would save only the nights that passed.
      - name: Save all nights
        if: always() && steps.restore.outcome == 'success'
        uses: actions/cache/save@v5
        with:
          path: ${{ env.RESULTS }}
          key: ${{ env.RESULTS_KEY }}

      - name: Upload this night
        if: always() && hashFiles('night.tar.gz') != ''
        uses: actions/upload-artifact@v7
        with:
          name: night-${{ github.run_attempt }}
          path: night.tar.gz
          compression-level: 0
          retention-days: 14

      - name: Upload the site
        id: site
        if: ${{ !cancelled() && hashFiles('site/index.html') != '' }}
        uses: actions/upload-pages-artifact@v5
        with:
          name: site-${{ github.run_attempt }}
          path: site

  publish:
    needs: night
    if: ${{ !cancelled() && needs.night.outputs.site != '' && github.ref == 'refs/heads/main' }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deploy.outputs.page_url }}
    steps:
      - id: deploy
        uses: actions/deploy-pages@v5
        with:
          artifact_name: ${{ needs.night.outputs.site }}

  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The API is compared with released commits.
          fetch-depth: 0

      - uses: ./.github/actions/prepare

      - name: Run the tests of the full tier, and check the fuzz targets and the API
        run: .ci/full
