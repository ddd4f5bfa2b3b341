#!/usr/bin/env bash
# Signs the pushed digests and the checksums of the assets. Lists them all in subjects.txt, for the
# provenance attestation.
# shellcheck source=packaging/release/common.sh
source "$(dirname "$0")/common.sh"

read -ra flags <<<"$SIGN_FLAGS"

sign() {
  cosign sign "${flags[@]}" "$1@$3"
  echo "${3#sha256:}  $1" >>subjects.txt
  echo "signed $1@$3"
}

cp assets/SHA256SUMS subjects.txt
for_each_manifest sign
cosign sign-blob "${flags[@]}" --bundle assets/SHA256SUMS.sigstore.json assets/SHA256SUMS
