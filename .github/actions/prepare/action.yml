name: prepare
description: Makes a runner ready to build and test Breakwater.

inputs:
  packages:
    description: Whether to install the packages that builds and tests on the runner itself need
    default: "true"

runs:
  using: composite
  steps:
    # rustup reads the version and the components from rust-toolchain.toml.
    - name: Install the pinned toolchain
      shell: bash
      run: cargo clippy --version || rustup toolchain install

    - name: Install packages, and allow user namespaces and FUSE
      if: inputs.packages == 'true'
      shell: bash
      run: .ci/setup --runner

    # One cache for each job, with dependencies only. RocksDB alone takes a fifth of a first build.
    - uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
      with:
        cache-on-failure: true
        save-if: ${{ github.ref == 'refs/heads/main' }}
