#!/bin/sh
# Builds the functions in the folder $1. Each gets its own runtime, because the pods see only that
# folder and the host's libraries. $2 is the real path of Node.js.
set -eu
mkdir -p "$1"
cp -Rp "$(dirname "$0")/." "$1"
cd "$1"

(cd go && CGO_ENABLED=0 go build -buildvcs=false -o function .)

(cd javascript && npm install --ignore-scripts --no-audit --no-fund && cp -u "$2" node)

cd java
mvn --quiet compile dependency:copy-dependencies -DincludeScope=runtime
[ -d jre ] || jlink --add-modules java.se,jdk.unsupported --output jre
