# Runs the checks of `.ci/run` as parallel jobs. The release workflow also calls this one.
name: test

on:
  pull_request:
  push:
    branches: [main, "release-*"]
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: ${{ matrix.job.name }} (${{ matrix.runner }})
    strategy:
      fail-fast: false
      matrix:
        # Pull requests run only on amd64.
        runner: ${{ fromJSON(github.event_name == 'pull_request' && '["ubuntu-24.04"]' || '["ubuntu-24.04", "ubuntu-24.04-arm"]') }}
        job:
          - {name: lints, command: lint}
          - {name: unit, command: test --extended --no-cluster}
          - {name: cluster, command: "test --extended --only build,cluster"}
          - {name: parity, command: parity --quick}
          - {name: dapr, command: conformance --e2e --short --debug}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    # Debian 12 has the oldest glibc that a release supports. The local cluster needs root, the
    # host's cgroups and the host's kernel modules.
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
          cache-key: ${{ matrix.job.name }}
      - run: cargo xtask ${{ matrix.job.command }}

  # The runner's image includes Docker, kind, Helm, kubectl, Go and rustup.
  tutorial:
    name: tutorial on kind
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Delete unused SDKs of the runner to free disk space
        run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      - uses: Swatinem/rust-cache@779680da715d629ac1d338a641029a2f4372abb5 # v2.8.2
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: |
          .github/scripts/run-shell-blocks.sh docs/tutorials/first-app.md \
            "Before you begin" "What's next"
