#!/usr/bin/env bash
# Prints the word SHA256:NAME for each file in a directory, all on one line.
# Usage: checksums.sh DIRECTORY
set -euo pipefail
cd "$1"
for file in *; do
  # Unlike sha256sum, openssl exists on the runners of all platforms.
  hash=$(openssl dgst -sha256 -r <"$file")
  printf '%s:%s ' "${hash%% *}" "$file"
done
echo
