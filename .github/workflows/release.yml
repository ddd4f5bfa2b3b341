# Publishes a version tag. A manual run on main is a trial: it publishes to the `trial` path of the
# registry, and creates no GitHub release. To finish a failed run, rerun its failed jobs.
#
# Jobs that compile code have a read-only token. Only the `publish` job can write and sign, and it
# compiles nothing. Its steps are in packaging/release. See docs/guides/verify-release.md.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

concurrency:
  group: release-${{ github.ref }}

env:
  REGISTRY: ghcr.io/trilby-dev${{ github.event_name != 'push' && '/trial' || '' }}
  SUFFIX: ${{ github.event_name != 'push' && format('-run{0}', github.run_number) || '' }}
  SIGN_FLAGS: --yes
  VERIFY_FLAGS: >-
    --certificate-identity=${{ github.server_url }}/${{ github.workflow_ref }}
    --certificate-oidc-issuer=https://token.actions.githubusercontent.com

jobs:
  source:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: packaging/release/check-source.sh "$GITHUB_EVENT_NAME" "$GITHUB_REF"
        env:
          GH_TOKEN: ${{ github.token }}

  test:
    needs: source
    uses: ./.github/workflows/test.yml

  build:
    needs: source
    uses: ./.github/workflows/build.yml
    with:
      qualify: true

  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    # A reviewer must approve this job. CONTRIBUTING.md describes the environment's settings.
    environment: release
    permissions:
      attestations: write # Store the provenance.
      contents: write # Create the release.
      id-token: write # Request signing certificates from Sigstore.
      packages: write # Push the images, charts and signatures.
    outputs:
      digests: ${{ steps.assemble.outputs.digests }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: release-*
          merge-multiple: true
          path: artifacts
      - id: assemble
        env:
          CHECKSUMS: ${{ needs.build.outputs.checksums }}
          EXPECTED: >-
            images-amd64.tar images-arm64.tar linux-amd64.tar.gz linux-arm64.tar.gz
            darwin-amd64.tar.gz darwin-arm64.tar.gz windows-amd64.zip _amd64.deb _arm64.deb .cdx.json
        run: |
          packaging/release/assemble.sh
          echo "digests=$(xargs <assets/DIGESTS)" >>"$GITHUB_OUTPUT"
      - name: Log in to the registry
        env:
          TOKEN: ${{ github.token }}
        run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
      - run: packaging/release/push.sh
      - run: packaging/release/sign.sh
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: subjects.txt
      - run: packaging/release/tag.sh
      - if: github.event_name == 'push'
        run: packaging/release/announce.sh "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}

  # This job does not log in, so it sees the release as a user does.
  verify:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - name: Verify the tags and signatures
        env:
          PUBLISHED: ${{ needs.publish.outputs.digests }}
        run: |
          mkdir assets
          xargs --max-args=1 <<<"$PUBLISHED" >assets/DIGESTS
          packaging/release/verify.sh
      - name: Verify the downloads
        if: github.event_name == 'push'
        run: |
          cd "$(mktemp --directory)"
          download() {
            curl --fail --location --silent --show-error --retry 3 --remote-name \
              "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/releases/download/$GITHUB_REF_NAME/$1"
          }
          download SHA256SUMS
          download SHA256SUMS.sigstore.json
          xargs cosign verify-blob SHA256SUMS --bundle SHA256SUMS.sigstore.json <<<"$VERIFY_FLAGS"
          while read -r _ file; do download "$file"; done <SHA256SUMS
          sha256sum --check SHA256SUMS
      - name: Install the release on kind
        run: |
          version=$(sed -n 's/^version: //p' charts/dapr/Chart.yaml)$SUFFIX
          kind create cluster
          helm install dapr "oci://$REGISTRY/charts/dapr" --version "$version" \
            --set "global.registry=$REGISTRY,global.tag=$version" \
            --namespace dapr-system --create-namespace --wait
