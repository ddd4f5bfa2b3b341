#!/usr/bin/env bash
# Turns the files in artifacts/ into the release. Writes its downloads to assets/, and its images
# and charts to the OCI image layout in layout/. The same files always result in the same digests.
# shellcheck source=packaging/release/common.sh
source "$(dirname "$0")/common.sh"
charts=$(dirname "$0")/../../charts
OCI=application/vnd.oci.image
HELM=application/vnd.cncf.helm

chart_version() {
  sed -n 's/^version: //p' "$charts/$1/Chart.yaml"
}

# Copies only the files that the build jobs reported, because any job of a workflow run can upload
# or replace an artifact.
collect() {
  local entries entry file
  read -ra entries <<<"$CHECKSUMS"
  for file in ${EXPECTED-}; do
    [[ " ${entries[*]} " == *"$file "* ]] || fail "no build job reported a file named *$file"
  done
  for entry in "${entries[@]}"; do
    file=${entry#*:}
    [[ $file =~ ^[[:alnum:]][[:alnum:]_.-]*$ ]] || fail "invalid artifact name $file"
    sha256sum --check --quiet <<<"${entry%%:*}  artifacts/$file" ||
      fail "the artifact $file is not the file that its job built"
    case $file in
      images-*.tar) archives+=("artifacts/$file") ;;
      *) cp "artifacts/$file" assets ;;
    esac
  done
  [[ ${#archives[@]} -gt 0 ]] || fail "CHECKSUMS lists no images"
}

# Stores the standard input in the layout, and prints its descriptor.
# Usage: add_blob MEDIA_TYPE
add_blob() {
  local hash
  cat >blob
  hash=$(sha256sum <blob | cut --delimiter=' ' --fields=1)
  jq --null-input --arg type "$1" --arg digest "sha256:$hash" --argjson size "$(wc --bytes <blob)" \
    '{mediaType: $type, digest: $digest, size: $size}'
  mv blob "layout/blobs/sha256/$hash"
}

# Adds a manifest or an index to the layout and to the list of digests.
# Usage: add_manifest NAME TAG JSON
add_manifest() {
  local descriptor
  descriptor=$(jq --compact-output --sort-keys . <<<"$3" | add_blob "$(jq -r .mediaType <<<"$3")")
  jq --arg name "$1" --argjson descriptor "$descriptor" \
    '.manifests += [$descriptor + {annotations: {"org.opencontainers.image.ref.name": $name}}]' \
    layout/index.json >index.json
  mv index.json layout
  echo "$REGISTRY/$1:$2@$(jq -r .digest <<<"$descriptor")" >>"$DIGESTS"
}

# Compresses the image of one architecture into the layout, and prints its descriptor.
# Usage: add_platform ARCHIVE IMAGE
add_platform() {
  local name platform
  name=platforms/$(basename "$1" .tar)/$(basename "${2%:*}")
  skopeo copy --quiet "docker-archive:$1:$2" "oci:layout:$name"
  platform=$(skopeo inspect --config "oci:layout:$name" | jq '{architecture, os}')
  [[ $1 == *-$(jq -r .architecture <<<"$platform").tar ]] || fail "$1 has another architecture"
  jq --arg name "$name" --argjson platform "$platform" \
    '.manifests[] | select(any(.annotations[]; . == $name)) | {mediaType, digest, size, $platform}' \
    layout/index.json
}

add_images() {
  local version images image archive index
  version=$(chart_version dapr)
  images=$(tar --extract --to-stdout --file "${archives[0]}" manifest.json | jq -r '.[].RepoTags[]')
  for image in $images; do
    [[ $image == *:"$version" ]] || fail "the image $image does not belong to version $version"
    index=$(for archive in "${archives[@]}"; do add_platform "$archive" "$image"; done |
      jq --slurp --arg type "$OCI.index.v1+json" \
        '{schemaVersion: 2, mediaType: $type, manifests: sort_by(.platform.architecture)}')
    add_manifest "$(basename "${image%:*}")" "$version${SUFFIX-}" "$index"
  done
}

# Packages a chart without the timestamps and the file order that Helm records.
package_chart() {
  local version
  version=$(chart_version "$1")${SUFFIX-}
  helm package "$charts/$1" --version "$version" --destination unpacked >/dev/null
  tar --extract --file "unpacked/$1-$version.tgz" --directory unpacked --touch
  tar --create --directory unpacked --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner \
    --mode=u=rwX,go=rX "$1" | gzip --no-name >"assets/$1-$version.tgz"
}

# Builds the manifest of `helm push`, which itself cannot push without a tag.
add_chart() {
  local metadata version config layer
  metadata=$(jq --arg name "$1" '.entries[$name][0] | del(.created, .digest, .urls)' assets/index.yaml)
  version=$(jq -r .version <<<"$metadata")
  config=$(jq --compact-output --sort-keys . <<<"$metadata" | add_blob "$HELM.config.v1+json")
  layer=$(add_blob "$HELM.chart.content.v1.tar+gzip" <"assets/$1-$version.tgz")
  add_manifest "charts/$1" "$version" "{\"schemaVersion\": 2,
    \"mediaType\": \"$OCI.manifest.v1+json\", \"config\": $config, \"layers\": [$layer]}"
}

rm -rf assets layout unpacked
mkdir assets
archives=()
collect
add_images
package_chart dapr-dashboard
package_chart dapr
# With an index, the GitHub release is also a Helm repository, which the Dapr CLI requires.
home=$(sed -n 's/^repository = "\(.*\)"/\1/p' "$charts/../Cargo.toml")
helm repo index assets --json --url "$home/releases/download/v$(chart_version dapr)"
# The charts come last in the list, so that a tagged chart never refers to a missing image.
add_chart dapr-dashboard
add_chart dapr
(cd assets && sha256sum -- *) >SHA256SUMS
mv SHA256SUMS assets
