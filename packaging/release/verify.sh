#!/usr/bin/env bash
# Checks that a user without credentials finds each tag with the expected digest and a signature.
# shellcheck source=packaging/release/common.sh
source "$(dirname "$0")/common.sh"

verify() {
  local published
  published=$(published_digest "$1:$2" --no-creds) ||
    fail "failed to read $1 without credentials. If the package is new, make it public on GitHub"
  [[ $published == "$3" ]] || fail "$1:$2 has the digest ${published:-(none)} instead of $3"
  verify_signature "$@"
  echo "verified $1:$2"
}

for_each_manifest verify
