# Runs all tests. The release workflow calls this workflow, and publishes the files that it tested.
name: test

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
    inputs:
      release:
        description: Build and upload the images and Debian packages before the tests
        type: boolean
        required: true

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: test (${{ matrix.arch }})
    strategy:
      fail-fast: false
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04}
          - {arch: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    # Debian 12 has the oldest glibc that a release supports. The local cluster needs root, the
    # host's cgroups and the host's kernel modules.
    container:
      image: rust:1.95-bookworm@sha256:6258907abe69656e41cd992e0b705cdcfabcbbe3db374f92ed2d47121282d4a1
      options: --privileged --cgroupns=host --init
      volumes:
        - /lib/modules:/lib/modules:ro
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "1.26"
          check-latest: true
          cache: false
      - name: Prepare the container
        run: |
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
          apt-get update
          apt-get install --yes --no-install-recommends cmake iproute2 iptables kmod systemd
      # This step runs first, so that the tests use the same binaries, including the official daprd.
      - name: Build the images and Debian packages
        if: inputs.release
        run: |
          cargo xtask packages --release dist
          cargo xtask images
          mv .cache/images.tar "dist/images-$ARCH.tar"
          sha256sum .cache/bin/daprd .cache/bin/scheduler/etcd >"$RUNNER_TEMP/binaries"
          find target/release -maxdepth 1 -type f -executable -exec sha256sum {} + \
            >>"$RUNNER_TEMP/binaries"
      # Uploading first keeps the tests and their tools from modifying the artifacts.
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: inputs.release
        with:
          name: tested-${{ matrix.arch }}
          path: dist
          if-no-files-found: error
      - run: cargo xtask test
      - name: Verify that the tests used the packaged binaries
        if: inputs.release
        run: sha256sum --check "$RUNNER_TEMP/binaries"
