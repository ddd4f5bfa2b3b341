# Runs each informing suite on the release build. A failure does not stop a release, but a maintainer
# explains it. See "Qualify a build" in CONTRIBUTING.md.
name: informing

on:
  schedule:
    - cron: "17 1 * * 6"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - id: list
        run: |
          suites=$(yq --output-format=json --indent=0 '[.[] | select(.tier != "blocking").name]' \
            xtask/src/qualify/suites.yaml)
          echo "suites=$suites" >>"$GITHUB_OUTPUT"

  suite:
    name: ${{ matrix.suite }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    env:
      SUITE: ${{ matrix.suite }}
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
          cache-key: informing
      - run: cargo xtask qualify "$SUITE"
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: result-${{ matrix.suite }}
          path: |
            docs/testing/results/${{ matrix.suite }}.json
            target/qualify/*.log
