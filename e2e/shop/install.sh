#!/bin/sh
# Copies the shop to the folder $1, and installs the dependencies of its apps there.
# If $2 is `kafka`, also installs that broker. $PYTHON is the real path of the interpreter.
set -eu
mkdir -p "$1"
cp -Rp "$(dirname "$0")/." "$1"
cd "$1"

# An installation for other runtimes or other Java libraries cannot be updated in place.
inputs=$(echo "$PYTHON" && jlink --version && cksum ./*/pom.xml)
if [ "$inputs" != "$(cat inputs 2>/dev/null)" ]; then
  rm -rf orders/venv catalog/target catalog/jre kafka/target kafka/jre
  echo "$inputs" >inputs
fi

[ -d orders/venv ] || "$PYTHON" -m venv orders/venv
orders/venv/bin/pip install --quiet --requirement orders/requirements.txt

(cd storefront && npm install --ignore-scripts --no-audit --no-fund)

cd catalog
mvn --quiet compile dependency:copy-dependencies -DincludeScope=runtime
# The host's Java runtime may need files that the pods do not see. This one is self-contained.
[ -d jre ] || jlink --add-modules java.se,jdk.unsupported --output jre

[ "${2:-}" = kafka ] || exit 0
cd ../kafka
mvn --quiet dependency:copy-dependencies -DincludeScope=runtime
[ -d jre ] || jlink --add-modules java.se,jdk.management,jdk.unsupported --output jre
