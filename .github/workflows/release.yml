# Tests a tag and builds a release from it, with provenance and keyless signatures.
name: release

on:
  push:
    tags: ['v[0-9]+.[0-9]+.[0-9]+*']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  release:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    env:
      PIKO_SOURCE_URL: ${{ github.server_url }}/${{ github.repository }}
      IMAGE: ghcr.io/${{ github.repository }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 26
          package-manager-cache: false
      - name: Install what a release needs
        run: |
          sudo apt-get update -qq
          sudo apt-get install -qq -y --no-install-recommends mmdebstrap debian-archive-keyring zip binutils binutils-aarch64-linux-gnu skopeo
      - name: Build
        env:
          TAG: ${{ github.ref_name }}
        run: sudo --preserve-env=PATH,PIKO_SOURCE_URL make release VERSION="${TAG#v}"
      - name: Say where everything comes from
        uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with:
          subject-path: dist/release/*
      - uses: sigstore/cosign-installer@6f9f17788090df1f26f669e9d70d6ae9567deba6 # v4.1.2
      - name: Sign the checksums
        run: sudo chown -R "$USER" dist && cosign sign-blob --yes --bundle dist/release/checksums.txt.sigstore dist/release/checksums.txt
      - name: Push and sign the image
        env:
          TAG: ${{ github.ref_name }}
          PASSWORD: ${{ secrets.GITHUB_TOKEN }}
          USER_NAME: ${{ github.actor }}
        run: |
          image=$(printf '%s' "$IMAGE" | tr '[:upper:]' '[:lower:]')
          echo "$PASSWORD" | skopeo login --username "$USER_NAME" --password-stdin ghcr.io
          echo "$PASSWORD" | docker login --username "$USER_NAME" --password-stdin ghcr.io
          skopeo copy --all "oci-archive:dist/release/piko_${TAG#v}_oci.tar" "docker://$image:${TAG#v}"
          cosign sign --yes --recursive "$image:${TAG#v}"
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          TAG: ${{ github.ref_name }}
        run: gh release create "$TAG" --draft --title "Piko ${TAG#v}" --notes-file dist/release/notes.md dist/release/*
