#!/usr/bin/env bash
# Creates the version tags, but only if every digest is signed and no tag would move.
# shellcheck source=packaging/release/common.sh
source "$(dirname "$0")/common.sh"

tag() {
  registry copy --quiet --all --preserve-digests "docker://$1@$3" "docker://$1:$2"
  echo "tagged $1:$2"
}

for_each_manifest refuse_to_move_tag
for_each_manifest verify_signature
for_each_manifest tag
