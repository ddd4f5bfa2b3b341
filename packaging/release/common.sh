# shellcheck shell=bash
# Settings and functions that the release scripts share.
set -euo pipefail
shopt -s inherit_errexit

# Has one line of the form REPOSITORY:TAG@DIGEST for each image and chart.
DIGESTS=assets/DIGESTS

fail() {
  echo "error: $*" >&2
  exit 1
}

# Runs skopeo with retries and a deadline.
registry() {
  skopeo --command-timeout=10m "$1" --retry-times=3 "${@:2}"
}

# Calls a function with the repository, the tag and the digest of each image and chart.
for_each_manifest() {
  local references reference tagged
  mapfile -t references <"$DIGESTS"
  [[ ${#references[@]} -gt 0 ]] || fail "$DIGESTS is empty"
  for reference in "${references[@]}"; do
    tagged=${reference%@*}
    "$1" "${tagged%:*}" "${tagged##*:}" "${reference#*@}"
  done
}

# Prints the digest of REPOSITORY:TAG, or nothing if the tag does not exist. Any other error is
# fatal, because the caller would overwrite a tag that it cannot read.
published_digest() {
  if registry inspect --raw "${@:2}" "docker://$1" >manifest.json 2>error.txt; then
    skopeo manifest-digest manifest.json
  elif ! grep --quiet 'manifest unknown' error.txt; then
    fail "failed to read $1: $(<error.txt)"
  fi
}

refuse_to_move_tag() {
  local published
  published=$(published_digest "$1:$2")
  [[ -z $published || $published == "$3" ]] ||
    fail "$1:$2 is already published with other content. To finish an interrupted release," \
      "rerun only the failed jobs. Otherwise, raise the version"
}

verify_signature() {
  local flags
  read -ra flags <<<"$VERIFY_FLAGS"
  cosign verify "${flags[@]}" "$1@$3" >/dev/null 2>error.txt ||
    fail "failed to verify the signature of $1@$3: $(<error.txt)"
}
