name: Breakwater hunt
description: Searches your system for violations, and builds on the search of the night before.

inputs:
  adapter:
    description: The description of your system
    default: adapter.toml
  budget:
    description: Time for the search
    default: 30m
  world:
    description: sealed or real; by default both
    default: ""
  settings:
    description: Settings that all runs have, NAME=VALUE separated by commas
    default: ""
  accepted:
    description: The file with your accepted findings; by default accepted-findings.toml, if it exists
    default: ""
  waive:
    description: Parts without which the search may pass, separated by commas; a result with exit code 2 names them
    default: ""
  name:
    description: Tells several searches of one repository apart, in caches and artifacts
    default: hunt

runs:
  using: composite
  steps:
    - name: Identify this version of Breakwater
      id: source
      shell: bash
      run: '"$GITHUB_ACTION_PATH/run" identify'

    - name: Restore the program
      id: program
      uses: actions/cache/restore@v5
      with:
        path: ~/.cache/breakwater-action
        key: breakwater-${{ steps.source.outputs.key }}

    - name: Build the program
      if: steps.program.outputs.cache-hit != 'true'
      shell: bash
      run: '"$GITHUB_ACTION_PATH/run" build'

    # actions/cache alone would save only in jobs that pass.
    - name: Save the program
      if: steps.program.outputs.cache-hit != 'true'
      uses: actions/cache/save@v5
      with:
        path: ~/.cache/breakwater-action
        key: breakwater-${{ steps.source.outputs.key }}

    - name: Restore earlier searches
      uses: actions/cache/restore@v5
      with:
        path: breakwater-results
        key: breakwater-results-${{ inputs.name }}.${{ github.run_id }}-${{ github.run_attempt }}
        restore-keys: breakwater-results-${{ inputs.name }}.

    - name: Search
      shell: bash
      run: '"$GITHUB_ACTION_PATH/run" hunt'
      env:
        ADAPTER: ${{ inputs.adapter }}
        BUDGET: ${{ inputs.budget }}
        WORLD: ${{ inputs.world }}
        SETTINGS: ${{ inputs.settings }}
        ACCEPTED: ${{ inputs.accepted }}
        WAIVE: ${{ inputs.waive }}

    - name: Save the searches
      if: always() && hashFiles('breakwater-results/hunt/*/hunt.json') != ''
      uses: actions/cache/save@v5
      with:
        path: breakwater-results
        key: breakwater-results-${{ inputs.name }}.${{ github.run_id }}-${{ github.run_attempt }}

    - name: Upload the pages and the runs of the findings
      if: always() && hashFiles('breakwater-site/index.html') != ''
      uses: actions/upload-artifact@v7
      with:
        name: breakwater-${{ inputs.name }}-${{ github.run_attempt }}
        path: breakwater-site
        retention-days: 14
