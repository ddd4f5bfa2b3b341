#!/usr/bin/env bash
# Pushes the images in the archives of `cargo xtask images` as multi-architecture images. Prints one
# line of the form REPOSITORY@DIGEST for each image.
# Usage: push-images.sh images-ARCH.tar...
set -euo pipefail
work=$(mktemp --directory)
trap 'rm -r "$work"' EXIT

images=$(tar --extract --to-stdout --file "$1" manifest.json | jq --raw-output '.[].RepoTags[]')
for image in $images; do
  if [[ $image != "$REGISTRY"/*:"${GITHUB_REF_NAME#v}" ]]; then
    echo "refusing to push $image: it does not belong to this release" >&2
    exit 1
  fi
  repository=${image%:*}
  pushed=()
  for archive in "$@"; do
    name=$(basename "$archive" .tar)
    skopeo copy --digestfile "$work/digest" \
      "docker-archive:$archive:$image" "docker://$image-${name#images-}" >&2
    pushed+=("$(<"$work/digest")")
  done
  docker buildx imagetools create --tag "$image" "${pushed[@]/#/$repository@}" >&2

  # A tag can move, so verify that the index lists exactly the manifests that were pushed.
  skopeo inspect --raw "docker://$image" >"$work/index"
  jq --raw-output '.manifests[].digest' "$work/index" | sort >"$work/listed"
  printf '%s\n' "${pushed[@]}" | sort | diff - "$work/listed" >&2
  digest=$(skopeo manifest-digest "$work/index")
  echo "$repository@$digest"
done
