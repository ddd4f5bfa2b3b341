name: Set up the test container
description: Installs Go, micromamba, Python, Node.js, a JDK and Maven, and restores the caches.

inputs:
  cache-key:
    description: Name of the job's Cargo cache. Without a name, the job uses no caches.
    default: ""

runs:
  using: composite
  steps:
    # A build needs up to 20 GB, and GitHub promises only 14. Each job mounts these directories.
    - name: Delete unused SDKs of the runner
      shell: bash
      run: rm -rf /unused/*/*
    # `cargo xtask` installs the packages that it needs. The caches below need zstd.
    - name: Install system packages
      shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get update
        apt-get install --yes --no-install-recommends zstd
    - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
      with:
        go-version: "1.26"
        check-latest: true
        cache: ${{ inputs.cache-key != '' }}
        cache-dependency-path: lib/testing/tools/pins/*/go.sum
    # With micromamba on the PATH, `cargo xtask` installs prebuilt tools instead of compiling them.
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        init-shell: none
    # The shop needs `jlink`, which does not work in the JDK of conda-forge.
    - uses: actions/setup-java@b6effb05e454b25005698d916606bdc6ffcbf961 # v5.7.0
      with:
        distribution: temurin
        java-version: "25"
    - name: Install Python, Node.js and Maven
      shell: bash
      run: .github/scripts/install-runtimes.sh /usr/local
    - uses: Swatinem/rust-cache@779680da715d629ac1d338a641029a2f4372abb5 # v2.8.2
      if: inputs.cache-key != ''
      with:
        key: ${{ inputs.cache-key }}
        save-if: ${{ github.ref == 'refs/heads/main' }}
