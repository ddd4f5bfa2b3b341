#!/usr/bin/env bash
# Pushes the images and charts by digest. No user can find them by their version yet.
# shellcheck source=packaging/release/common.sh
source "$(dirname "$0")/common.sh"

push() {
  registry copy --quiet --all --preserve-digests "oci:layout:${1#"$REGISTRY/"}" "docker://$1@$3"
  echo "pushed $1@$3"
}

for_each_manifest push
# This check needs the repositories, because registries report a missing one in different ways.
for_each_manifest refuse_to_move_tag
