#!/usr/bin/env bash
# Prints the sidecar image that the chart injects with its default values.
set -euo pipefail
grep --after-context=1 'name: SIDECAR_IMAGE$' charts/tests/default/rendered.yaml |
  grep --only-matching --max-count=1 '[^"]*/daprd:[^"]*'
