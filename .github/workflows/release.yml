# Publishes a version tag: images and packages for two architectures, each built on its own, the chart, and a list
# of every crate in them; all signed by this workflow's identity.
name: release
on: {push: {tags: ["v*"]}}
permissions: {contents: write, id-token: write, packages: write}
env:
  REGISTRY: ghcr.io/trilby-dev
  IMAGES: operator injector sentry placement scheduler shared-instances proxy trilby testapp
jobs:
  images:
    strategy:
      matrix:
        include: [{arch: amd64, runner: ubuntu-24.04}, {arch: arm64, runner: ubuntu-24.04-arm}]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "${{ github.token }}"
      - run: cargo xtask images --registry "$REGISTRY" --tag "${GITHUB_REF_NAME#v}-${{ matrix.arch }}" --push
  packages:
    strategy:
      matrix:
        include: [{arch: amd64, runner: ubuntu-24.04}, {arch: arm64, runner: ubuntu-24.04-arm}]
    runs-on: ${{ matrix.runner }}
    # For the C library of the oldest Debian that they are for.
    container: rust:1.95-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version: "1.26", cache: false}
      - run: apt-get update && apt-get install --yes cmake
      - run: cargo xtask packages
      - uses: actions/upload-artifact@v4
        with: {name: "packages-${{ matrix.arch }}", path: .cache/packages/*.deb, include-hidden-files: true}
  publish:
    needs: [images, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v4
        with: {pattern: "packages-*", merge-multiple: true}
      - uses: sigstore/cosign-installer@v3
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "${{ github.token }}"
      - name: Join the architectures
        run: |
          for image in $IMAGES; do
            image=$REGISTRY/$image:${GITHUB_REF_NAME#v}
            docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
            cosign sign --yes "$image"
          done
      - name: Push the chart
        run: |
          helm package charts/dapr charts/dapr-dashboard
          for chart in dapr-*.tgz; do helm push "$chart" "oci://$REGISTRY/charts"; done
          dashboard=$(sed -n 's/^version: //p' charts/dapr-dashboard/Chart.yaml)
          cosign sign --yes "$REGISTRY/charts/dapr:${GITHUB_REF_NAME#v}" "$REGISTRY/charts/dapr-dashboard:$dashboard"
      - name: Make the release a Helm repository, for the dapr command
        run: |
          mkdir repository && mv dapr-*.tgz repository
          helm repo index repository --url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
      - name: List the crates
        run: |
          cargo install --locked cargo-cyclonedx@0.5.10
          cargo cyclonedx --format json --describe binaries
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." repository/* *.deb $(find . -name '*_bin.cdx.json')
        env: {GH_TOKEN: "${{ github.token }}"}
