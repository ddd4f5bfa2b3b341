#!/usr/bin/env bash
# Creates the GitHub release with the files in assets/. The release stays a draft until all files
# are uploaded. A published release is not changed.
# Usage: announce.sh TAG
set -euo pipefail
tag=$1

is_draft=$(gh release list --limit 1000 --json tagName,isDraft |
  jq --arg tag "$tag" '.[] | select(.tagName == $tag) | .isDraft')
case $is_draft in
  false)
    echo "the release $tag is already published"
    exit
    ;;
  "") gh release create "$tag" --draft --verify-tag --notes "See CHANGELOG.md." ;;
esac
gh release upload "$tag" --clobber assets/*
gh release edit "$tag" --draft=false
