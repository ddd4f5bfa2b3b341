#!/usr/bin/env bash
# Runs a smoke test of the compiled CLI, and writes its release archive to dist/.
# Usage: archive-cli.sh VERSION PLATFORM
set -euo pipefail
version=$1
platform=$2
archive=$PWD/dist/trilby-$version-$platform
binary=trilby
[[ $platform != windows-* ]] || binary=trilby.exe
trilby=target/release/$binary

if [[ $("$trilby" --version) != "trilby $version" ]]; then
  echo "the tag v$version does not match the version of the workspace" >&2
  exit 1
fi
"$trilby" check --filename config/samples
"$trilby" console --help

mkdir -p dist
cp LICENSE target/release
cd target/release
case $platform in
  windows-*) 7z a "$archive.zip" "$binary" LICENSE ;;
  *) tar -czf "$archive.tar.gz" "$binary" LICENSE ;;
esac
