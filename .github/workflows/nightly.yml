# docs/nightly.md has the settings that the repository needs.
name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      budget:
        description: Time for the suite; at most 4h together with the search
        default: 60m
      hunt-budget:
        description: Time for the search
        default: 20m
      bug:
        description: A planted bug, to see that a night can fail

permissions:
  contents: read

# Each night builds on the results of the one before.
concurrency:
  group: nightly-${{ github.ref }}
  cancel-in-progress: false

env:
  CARGO_TARGET_DIR: ${{ github.workspace }}/target

jobs:
  night:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    outputs:
      site: ${{ steps.site.outcome == 'success' && format('site-{0}', github.run_attempt) || '' }}
    env:
      RESULTS_KEY: results-${{ github.run_id }}-${{ github.run_attempt }}
      RESULTS: |
        results/nightly
        results/hunt
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false

      - uses: ./.github/actions/prepare

      - name: Restore earlier nights
        id: restore
        uses: actions/cache/restore@v5
        with:
          path: ${{ env.RESULTS }}
          key: ${{ env.RESULTS_KEY }}
          restore-keys: results-

      - name: Run the suite, the search and sealed-check
        run: .ci/nightly run
        env:
          SUITE_BUDGET: ${{ inputs.budget }}
          HUNT_BUDGET: ${{ inputs.hunt-budget }}
          BUG: ${{ inputs.bug }}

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
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          # The API is compared with released commits.
          fetch-depth: 0

      - uses: ./.github/actions/prepare

      - name: Run the tests at full size, and check the fuzz targets and the API
        run: .ci/full
