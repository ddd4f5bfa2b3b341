#!/usr/bin/env bash
# Copies the binary /daprd out of an image, and prints its version.
# Usage: extract-daprd.sh IMAGE DIRECTORY
set -euo pipefail
work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT

skopeo copy --quiet "docker://$1" "dir:$work/image"
mkdir "$work/root"
for layer in $(jq --raw-output '.layers[].digest | ltrimstr("sha256:")' "$work/image/manifest.json"); do
  tar --extract --file "$work/image/$layer" --directory "$work/root"
done
install "$work/root/daprd" "$2"
"$2/daprd" --version
