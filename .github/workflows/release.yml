# Tests a tag, and builds, signs and publishes its release. See CONTRIBUTING.md.
name: release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+*']

permissions:
  contents: read

env:
  PIKO_SOURCE_URL: ${{ github.server_url }}/${{ github.repository }}
  PIKO_IMAGE: ghcr.io/${{ github.repository }}
  PIKO_NPM_NAME: ${{ vars.PIKO_NPM_NAME }}

jobs:
  test:
    uses: ./.github/workflows/test.yml

  # A separate job, so that the build tools get no credentials, and so that a rerun of `publish`
  # uploads the same files.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The image build needs root and Debian's current archive keys.
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Let git read the checkout, which the runner's user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install the build tools
        run: |
          apt-get update -qq
          apt-get install -qq -y --no-install-recommends mmdebstrap debian-archive-keyring zip binutils binutils-aarch64-linux-gnu
      - run: make release VERSION="${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: release
          path: dist/release
          if-no-files-found: error
          compression-level: 0
          overwrite: true
          retention-days: 30

  # The runner comes with docker, skopeo, helm and gh.
  publish:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    # Two releases at once could both decide to move `latest`.
    concurrency: publish
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
          package-manager-cache: false
          registry-url: https://registry.npmjs.org
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: release
          path: dist/release
      - name: Attest the provenance of the files
        # Private repositories have attestations only on GitHub Enterprise Cloud.
        if: ${{ !github.event.repository.private }}
        uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with:
          subject-path: dist/release/*
      - name: Log in to the registry, for skopeo, helm and cosign
        env:
          PASSWORD: ${{ github.token }}
        run: echo "$PASSWORD" | docker login --username "$GITHUB_ACTOR" --password-stdin ghcr.io
      - name: Push the image and the charts
        run: node scripts/publish.ts push "${GITHUB_REF_NAME#v}"
      - name: Sign the image, the charts and the checksums
        run: node scripts/publish.ts sign "${GITHUB_REF_NAME#v}"
      - name: Move the image's latest tag
        run: node scripts/publish.ts latest "${GITHUB_REF_NAME#v}"
      - name: Publish the GitHub release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: node scripts/publish.ts github "${GITHUB_REF_NAME#v}"
      # This step is last, so that a missing trusted publisher does not hold back the rest.
      - name: Publish to npm
        env:
          NPM_CONFIG_PROVENANCE: ${{ !github.event.repository.private }}
        run: node scripts/publish.ts npm "${GITHUB_REF_NAME#v}"
