#!/usr/bin/env bash
# Checks that a run may publish. REF must be the main branch for a trial. Otherwise, REF must be a
# signed tag with the version of its commit, on the main branch or on a release branch. Needs the whole
# history.
# Usage: check-source.sh push|workflow_dispatch REF
# shellcheck source=packaging/release/common.sh
source "$(dirname "$0")/common.sh"
tag=${2#refs/tags/}

# Usage: chart_version COMMIT CHART
chart_version() {
  git show "$1:charts/$2/Chart.yaml" | sed -n 's/^version: //p'
}

[[ -n $(git branch --remotes --contains HEAD --list origin/main 'origin/release-*') ]] ||
  fail "the commit is neither on the main branch nor on a branch release-*"
if [[ $1 != push ]]; then
  # On a tag, the signatures of the trial would have the identity of a release.
  [[ $2 == refs/heads/main ]] || fail "a trial must run on the main branch"
  exit
fi

version=$(chart_version HEAD dapr)
[[ $tag == "v$version" ]] || fail "the tag is $tag, but the commit has the version $version"
if previous=$(git describe --tags --abbrev=0 --match 'v*' HEAD^ 2>/dev/null); then
  [[ $(chart_version HEAD dapr-dashboard) != "$(chart_version "$previous" dapr-dashboard)" ]] ||
    fail "the chart dapr-dashboard has the same version as in $previous: raise it"
fi

# GitHub verifies the signature with the keys in the account of the tagger.
reference=$(gh api "repos/{owner}/{repo}/git/ref/tags/$tag" --jq '.object | "\(.type) \(.sha)"')
[[ $reference == "tag "* ]] || fail "the tag $tag is not signed: create it with git tag --sign"
signed=$(gh api "repos/{owner}/{repo}/git/tags/${reference#tag }" \
  --jq 'select(.verification.verified).object.sha')
[[ $signed == "$(git rev-parse HEAD)" ]] || fail "the tag $tag has no verified signature for this commit"
