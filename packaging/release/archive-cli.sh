#!/usr/bin/env bash
# Runs a smoke test of the compiled CLI, and writes its release archive to a directory.
# Usage: archive-cli.sh PLATFORM DIRECTORY
set -euo pipefail
platform=$1
version=$(sed -n 's/^version: //p' charts/dapr/Chart.yaml)
mkdir -p "$2"
archive=$(cd "$2" && pwd)/trilby-$version-$platform
binary=trilby
[[ $platform != windows-* ]] || binary=trilby.exe
trilby=target/release/$binary

if [[ $("$trilby" --version) != "trilby $version" ]]; then
  echo "the CLI does not have the version of the chart, $version" >&2
  exit 1
fi
"$trilby" check --filename config/samples
"$trilby" console --help >/dev/null

cp LICENSE target/release
cd target/release
case $platform in
  windows-*) 7z a "$archive.zip" "$binary" LICENSE ;;
  *) tar -czf "$archive.tar.gz" "$binary" LICENSE ;;
esac
