#!/usr/bin/env bash
# Runs the `shell` code blocks of a Markdown page, from one heading up to another.
# Usage: run-shell-blocks.sh PAGE FIRST_HEADING NEXT_HEADING
set -euo pipefail

# The job already runs in a clone.
commands=$(sed -n "/^## $2\$/,/^## $3\$/p" "$1" | sed -n '/^```shell$/,/^```$/p' |
  grep --invert-match -e '^```' -e '^git clone ')
bash -euxo pipefail -c "$commands"
