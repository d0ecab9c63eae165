# Runs the stages of .ci/run in parallel. The release workflow calls it.
name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        targets:
          - check test test-slow test-docs
          - test-system test-workers test-oldest-node
          - test-integration
          - test-load
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # .ci/run installs Debian packages, and Ubuntu has no chromium-headless-shell. Tests that create
    # network and mount namespaces need root and --privileged, or they would be skipped. --init
    # reaps the orphans of processes that tests kill.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # Tests build earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false
      # The tests need Go 1.27, and Debian 12 has 1.19.
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: '1.27'
          cache: false
      - name: Let git read the checkout, which the runner's user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run make --keep-going ${{ matrix.targets }}
