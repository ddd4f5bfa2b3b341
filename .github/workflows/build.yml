# Builds every file of a release, and publishes nothing. It runs after each push to main, so that
# nothing is compiled for the first time after a tag. The release workflow also calls this one.
#
# The jobs use no caches, because other workflows can write to them.
name: build

on:
  push:
    branches: [main, "release-*"]
  pull_request:
    paths: [".github/**", "cli/**", "packaging/**", "Cargo.lock"]
  workflow_call:
    inputs:
      qualify:
        description: Run all blocking suites on the binaries, instead of only `conformance`.
        type: boolean
        default: false
    outputs:
      checksums:
        description: The word SHA256:NAME for each file, separated by spaces.
        value: >-
          ${{ jobs.packages.outputs.amd64 }} ${{ jobs.packages.outputs.arm64 }}
          ${{ jobs.cli.outputs.linux-amd64 }} ${{ jobs.cli.outputs.linux-arm64 }}
          ${{ jobs.cli.outputs.darwin-amd64 }} ${{ jobs.cli.outputs.darwin-arm64 }}
          ${{ jobs.cli.outputs.windows-amd64 }} ${{ jobs.sbom.outputs.checksums }}

permissions:
  contents: read

defaults:
  run:
    shell: bash

concurrency:
  group: build-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  packages:
    name: packages (${{ matrix.arch }})
    if: github.event_name != 'pull_request'
    strategy:
      fail-fast: false
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04}
          - {arch: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 330
    # Debian 12 has the oldest glibc that a release supports. The local cluster needs root, the
    # host's cgroups and the host's kernel modules.
    container:
      image: rust:1.100-bookworm
      options: --privileged --cgroupns=host --init
      volumes:
        - /lib/modules:/lib/modules:ro
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    env:
      ARCH: ${{ matrix.arch }}
    # The jobs of a matrix share their outputs, and an empty value overwrites nothing.
    outputs:
      amd64: ${{ matrix.arch == 'amd64' && steps.upload.outputs.checksums || '' }}
      arm64: ${{ matrix.arch == 'arm64' && steps.upload.outputs.checksums || '' }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # The suite `upgrade` builds the previous release.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - name: Build the images and Debian packages
        run: |
          cargo xtask images
          cargo xtask packages dist
          mv .cache/images.tar "dist/images-$ARCH.tar"
          sha256sum .cache/bin/scheduler/etcd >"$RUNNER_TEMP/binaries"
          find target/release -maxdepth 1 -type f -executable -exec sha256sum {} + \
            >>"$RUNNER_TEMP/binaries"
      # Uploading first keeps the tests and their tools from modifying the artifacts.
      - id: upload
        uses: ./.github/actions/upload
        with:
          name: packages-${{ matrix.arch }}
      # `cargo xtask test` uses the dev profile. These suites run the binaries that ship.
      - run: cargo xtask qualify ${{ !inputs.qualify && 'conformance' || '' }}
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: results-${{ matrix.arch }}
          path: |
            docs/testing/results
            target/qualify/*.log
          overwrite: true
      - name: Verify that the suites used the packaged binaries
        run: sha256sum --check "$RUNNER_TEMP/binaries"

  cli:
    name: cli (${{ matrix.platform }})
    strategy:
      fail-fast: false
      matrix:
        include:
          - {platform: linux-amd64, runner: ubuntu-24.04}
          - {platform: linux-arm64, runner: ubuntu-24.04-arm}
          - {platform: darwin-amd64, runner: macos-15-intel}
          - {platform: darwin-arm64, runner: macos-15}
          - {platform: windows-amd64, runner: windows-2025}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    # Linux builds use the image of test.yml, which has the oldest supported glibc.
    container: ${{ startsWith(matrix.platform, 'linux') && 'rust:1.100-bookworm' || '' }}
    env:
      PLATFORM: ${{ matrix.platform }}
      # The Windows runner has no NASM, which aws-lc needs for its assembly code.
      AWS_LC_SYS_PREBUILT_NASM: "1"
    outputs:
      linux-amd64: ${{ matrix.platform == 'linux-amd64' && steps.upload.outputs.checksums || '' }}
      linux-arm64: ${{ matrix.platform == 'linux-arm64' && steps.upload.outputs.checksums || '' }}
      darwin-amd64: ${{ matrix.platform == 'darwin-amd64' && steps.upload.outputs.checksums || '' }}
      darwin-arm64: ${{ matrix.platform == 'darwin-arm64' && steps.upload.outputs.checksums || '' }}
      windows-amd64: ${{ matrix.platform == 'windows-amd64' && steps.upload.outputs.checksums || '' }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: cargo build --release --locked -p trilby
      - name: Test and archive the CLI
        run: packaging/release/archive-cli.sh "$PLATFORM" dist
      - id: upload
        uses: ./.github/actions/upload
        with:
          name: cli-${{ matrix.platform }}

  sbom:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    outputs:
      checksums: ${{ steps.upload.outputs.checksums }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: cargo install --locked cargo-cyclonedx@0.5.10
      - run: packaging/release/sbom.sh dist
      - id: upload
        uses: ./.github/actions/upload
        with:
          name: sbom

  # The tests compile daprd, so they do not notice a default image that was never published.
  sidecar-image:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Check that the chart's default sidecar image exists for each architecture
        run: |
          image=$(.github/scripts/default-sidecar-image.sh)
          docker manifest inspect "$image" |
            jq --exit-status '["amd64", "arm64"] - [.manifests[].platform | select(.os == "linux").architecture] == []'
