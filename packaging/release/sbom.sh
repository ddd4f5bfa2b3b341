#!/usr/bin/env bash
# Writes a CycloneDX list of the crates in each released binary. Needs cargo-cyclonedx.
# Usage: sbom.sh DIRECTORY
set -euo pipefail

cargo cyclonedx --format json --describe binaries --target all
mkdir -p "$1"
git ls-files --others -z '*_bin.cdx.json' ':!e2e' ':!xtask' | xargs --null mv --target-directory "$1"
