# Checks everything that ships for known vulnerabilities. This is not part of `cargo xtask test`,
# because a new advisory would make an unrelated change fail.
name: advisories

on:
  schedule:
    - cron: "17 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  crates:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: cargo install --locked cargo-deny@0.20.2
      - run: cargo deny check advisories

  go:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "1.26"
          check-latest: true
          cache: false
      - run: go install golang.org/x/vuln/cmd/govulncheck@v1.11.0
      - name: Check etcd, which is compiled from source
        working-directory: lib/testing/tools/pins/etcd
        run: govulncheck go.etcd.io/etcd/server/v3

  base:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: sudo apt-get update && sudo apt-get install --yes debian-archive-keyring
      - name: Check that the base layer has Debian's latest updates
        run: |
          cargo xtask images --update-base
          git diff --exit-code packaging/base.lock.json
