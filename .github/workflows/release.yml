# Publishes a version tag. Jobs that compile code have a read-only token. Only the `publish` job can
# write and sign, and it compiles nothing. See docs/guides/verify-release.md.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    uses: ./.github/workflows/test.yml

  # This job uses no caches, because other workflows can write to them.
  packages:
    name: packages (${{ matrix.arch }})
    strategy:
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04}
          - {arch: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    # Debian 12 has the oldest glibc that a release supports. The local cluster needs root, the
    # host's cgroups and the host's kernel modules.
    container:
      image: rust:1.95-bookworm@sha256:6258907abe69656e41cd992e0b705cdcfabcbbe3db374f92ed2d47121282d4a1
      options: --privileged --cgroupns=host --init
      volumes:
        - /lib/modules:/lib/modules:ro
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - name: Build the images and Debian packages
        run: |
          cargo xtask packages --release dist
          cargo xtask images
          mv .cache/images.tar "dist/images-$ARCH.tar"
          sha256sum .cache/bin/scheduler/etcd >"$RUNNER_TEMP/binaries"
          find target/release -maxdepth 1 -type f -executable -exec sha256sum {} + \
            >>"$RUNNER_TEMP/binaries"
      # Uploading first keeps the tests and their tools from modifying the artifacts.
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: tested-${{ matrix.arch }}
          path: dist
          if-no-files-found: error
      # `cargo xtask test` uses the dev profile. This suite runs the binaries that ship.
      - run: cargo xtask conformance
      - name: Verify that the suite used the packaged binaries
        run: sha256sum --check "$RUNNER_TEMP/binaries"

  cli:
    name: cli (${{ matrix.platform }})
    strategy:
      matrix:
        include:
          - {platform: linux-amd64, runner: ubuntu-24.04}
          - {platform: linux-arm64, runner: ubuntu-24.04-arm}
          - {platform: darwin-amd64, runner: macos-15-intel}
          - {platform: darwin-arm64, runner: macos-15}
          - {platform: windows-amd64, runner: windows-2025}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    # Linux builds use the image of test.yml, which has the oldest supported glibc.
    container: ${{ startsWith(matrix.platform, 'linux') && 'rust:1.95-bookworm@sha256:6258907abe69656e41cd992e0b705cdcfabcbbe3db374f92ed2d47121282d4a1' || '' }}
    env:
      PLATFORM: ${{ matrix.platform }}
      # The Windows runner has no NASM, which aws-lc needs for its assembly code.
      AWS_LC_SYS_PREBUILT_NASM: "1"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: cargo build --release --locked -p trilby
      - name: Test and archive the CLI
        run: .github/scripts/archive-cli.sh "${GITHUB_REF_NAME#v}" "$PLATFORM"
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: cli-${{ matrix.platform }}
          path: dist
          if-no-files-found: error

  sbom:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: List the crates of each binary
        run: |
          cargo install --locked cargo-cyclonedx@0.5.10
          cargo cyclonedx --format json --describe binaries --target all
          mkdir dist
          git ls-files --others -z '*_bin.cdx.json' ':!e2e' ':!xtask' |
            xargs --null mv --target-directory dist
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: sbom
          path: dist
          if-no-files-found: error

  # The tests run an older daprd, so they do not notice a default image that was never published.
  sidecar-image:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Check that the chart's default sidecar image exists
        run: |
          image=$(yq --exit-status .dapr_sidecar_injector.image.name charts/dapr/values.yaml)
          docker manifest inspect "$image"

  publish:
    needs: [test, packages, cli, sbom, sidecar-image]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      attestations: write # Store the provenance.
      contents: write # Create the release.
      id-token: write # Request signing certificates from Sigstore.
      packages: write # Push the images, charts and signatures.
    env:
      REGISTRY: ghcr.io/trilby-dev
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      # Each artifact has its own directory. The steps below use only the expected directories.
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          path: artifacts
      - name: Collect the release assets
        run: |
          mkdir dist
          mv artifacts/tested-{amd64,arm64}/*.deb artifacts/sbom/*.cdx.json dist
          mv artifacts/cli-{{linux,darwin}-{amd64,arm64},windows-amd64}/trilby-* dist
          helm package charts/dapr charts/dapr-dashboard --destination dist
          # With an index, the release is also a Helm repository, which the Dapr CLI requires.
          helm repo index dist \
            --url "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME"
      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
      - name: Refuse to overwrite the console's chart, which has its own version
        run: |
          version=$(helm show chart charts/dapr-dashboard | sed -n 's/^version: //p')
          if helm show chart "oci://$REGISTRY/charts/dapr-dashboard" --version "$version"; then
            echo "dapr-dashboard $version is already published; raise its version" >&2
            exit 1
          fi
      - name: Push the images and charts
        run: |
          .github/scripts/push-images.sh artifacts/tested-{amd64/images-amd64,arm64/images-arm64}.tar \
            >dist/DIGESTS
          for chart in dist/*.tgz; do
            name=$(helm show chart "$chart" | sed -n 's/^name: //p')
            helm push "$chart" "oci://$REGISTRY/charts" 2>&1 | tee pushed
            digest=$(grep --only-matching 'sha256:[0-9a-f]*' pushed)
            echo "$REGISTRY/charts/$name@$digest" >>dist/DIGESTS
          done
      - name: Sign the digests and checksums
        working-directory: dist
        run: |
          xargs cosign sign --yes <DIGESTS
          sha256sum -- * >../SHA256SUMS
          mv ../SHA256SUMS .
          cosign sign-blob --yes --bundle SHA256SUMS.sigstore.json SHA256SUMS
          sed -E 's/(.*)@sha256:(.*)/\2  \1/' DIGESTS | cat SHA256SUMS - >../subjects
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: subjects
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." dist/*
