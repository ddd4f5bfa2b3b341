#!/bin/sh
# Copies the shop to the folder $1, and installs the dependencies of its apps there.
# If $2 is `kafka`, also installs that broker.
set -eu
mkdir -p "$1"
cp -rp "$(dirname "$0")/." "$1"
cd "$1"

# Pods see only the host's /usr, so the environment must use the Python of the distribution.
[ -d orders/venv ] || /usr/bin/python3 -m venv orders/venv
orders/venv/bin/pip install --quiet --requirement orders/requirements.txt

(cd storefront && npm install --ignore-scripts --no-audit --no-fund)

cd catalog
mvn --quiet compile dependency:copy-dependencies -DincludeScope=runtime
# The host's Java runtime keeps its configuration in /etc. This one is self-contained.
[ -d jre ] || jlink --add-modules java.se,jdk.unsupported --output jre

[ "${2:-}" = kafka ] || exit 0
cd ../kafka
mvn --quiet dependency:copy-dependencies -DincludeScope=runtime
[ -d jre ] || jlink --add-modules java.se,jdk.management,jdk.unsupported --output jre
