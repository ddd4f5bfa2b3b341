#!/usr/bin/env bash
# Installs Python, Node.js and Maven in $1/lib/trilby-runtimes, and links their programs into
# $1/bin. The other programs of the conda-forge packages stay off the PATH. Needs micromamba and a JDK.
set -euo pipefail

mkdir --parents "$1/bin"
bin=$(realpath "$1/bin")
prefix=$(realpath "$1")/lib/trilby-runtimes
python=$(<"$(dirname "$0")/../../.python-version")
maven=3.10.3

micromamba create --quiet --yes --override-channels --channel=conda-forge --prefix "$prefix" \
  "python=$python" nodejs=26 maven
# The Maven of conda-forge can be older than required, so it only downloads the right release.
"$prefix/bin/mvn" --batch-mode --quiet dependency:copy \
  "-Dartifact=org.apache.maven:apache-maven:$maven:tar.gz:bin" "-DoutputDirectory=$prefix"
tar --extract --file "$prefix/apache-maven-$maven-bin.tar.gz" --directory "$prefix"

ln --symbolic --force --target-directory "$bin" "$prefix"/bin/{python3,node,npm} \
  "$prefix/apache-maven-$maven/bin/mvn"
