# Runs the parity tests and Dapr's short suites with Dapr's published sidecars. The other tests use
# the daprd versions in lib/testing/tools/pins.
name: sidecars

on:
  schedule:
    - cron: "43 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    name: ${{ matrix.image || 'the default of the chart' }}
    strategy:
      fail-fast: false
      matrix:
        image: ["", "ghcr.io/dapr/daprd:1.19.2"]
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The local cluster needs root, the host's cgroups and the host's kernel modules.
    container:
      image: rust:1.100-bookworm
      options: --privileged --cgroupns=host --init
      volumes:
        - /lib/modules:/lib/modules:ro
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache-key: sidecars
      - name: Install the tools, including the pinned daprd
        run: cargo xtask test --extended --only build
      - name: Replace daprd
        env:
          IMAGE: ${{ matrix.image }}
        run: |
          apt-get install --yes --no-install-recommends jq skopeo
          .github/scripts/extract-daprd.sh "${IMAGE:-$(.github/scripts/default-sidecar-image.sh)}" .cache/bin
      - run: cargo xtask parity --quick
      - run: cargo xtask conformance --e2e --short --debug
