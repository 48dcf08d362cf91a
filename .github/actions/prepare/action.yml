name: prepare
description: Makes a runner ready to build and test Breakwater.

inputs:
  in-build-image:
    description: Whether the job builds with deploy/in-build-image, and so needs no packages on the runner
    default: "false"

outputs:
  image:
    description: The image in which the job builds; the key of every cached build must name it
    value: ${{ steps.image.outputs.name }}

runs:
  using: composite
  steps:
    # rustup reads the version and the components from rust-toolchain.toml.
    - name: Install the pinned toolchain
      shell: bash
      run: cargo clippy --version || rustup toolchain install

    - name: Install packages, and allow user namespaces and FUSE
      if: inputs.in-build-image != 'true'
      shell: bash
      run: .ci/setup --runner

    # Objects that were compiled against a newer C library do not link or run with an older one.
    - name: Name the image of the build
      id: image
      shell: bash
      run: echo "name=${{ inputs.in-build-image == 'true' && '$(deploy/in-build-image --name)' || '$ImageOS' }}" >>"$GITHUB_OUTPUT"

    # One cache for each job, with dependencies only. RocksDB alone takes a fifth of a first build.
    - uses: Swatinem/rust-cache@6323deb102c322ba6fcbdcafc7e3dddab59af2b6 # v2.9.2
      with:
        prefix-key: rust-${{ steps.image.outputs.name }}
        cache-on-failure: true
        save-if: ${{ github.ref == 'refs/heads/main' }}
