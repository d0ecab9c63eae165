# Runs the suites that .ci/run leaves out, and a smoke test on macOS and Windows.
name: scheduled

on:
  schedule:
    - cron: '41 2 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        suite:
          - oldest-node
          - shipped-node
          - deploy
          - systemd
          - kubernetes
          - mutants
          # The tests of `npm run long-test`.
          - agents
          - attack
          - certificates
          - chaos
          - enrollment
          - export
          - fuzz
          - keycloak
          - memory
          - oauth2-proxy
          - presence
          - quorum:faults
          - quorum:rollouts
          - resume
          - sim
          - sim:absences
          - sim:consensus
          - sim:enrollment
          - sim:records
          - soak
          - soak:spread
          - storm
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    # test.yml explains the container and the first three steps.
    container:
      image: node:26-bookworm
      options: --privileged --init
      volumes:
        # The tests' container engines store their data in /tmp, and overlayfs cannot be nested.
        - /tmp
        - /lib/modules:/lib/modules:ro
        - /usr/share/miniconda:/usr/share/miniconda
    env:
      CONDA_EXE: /usr/share/miniconda/bin/conda
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: '1.27'
          cache: false
      - name: Let git read the checkout, which the runner's user owns
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      # A cgroup can delegate its controllers only while it has no processes of its own.
      - name: Delegate cgroup controllers to nested containers
        if: contains(fromJSON('["deploy", "systemd", "kubernetes", "memory"]'), matrix.suite)
        shell: bash
        run: |
          cd /sys/fs/cgroup
          mkdir job
          mapfile -t pids <cgroup.procs
          for pid in "${pids[@]}"; do echo "$pid" >job/cgroup.procs; done
          sed -E 's/\S+/+&/g' cgroup.controllers >cgroup.subtree_control
          echo PIKO_TEST_CGROUP=/ >>"$GITHUB_ENV"
      - run: .ci/scheduled "$SUITE"
        env:
          SUITE: ${{ matrix.suite }}

  smoke:
    strategy:
      fail-fast: false
      matrix:
        os: [macos-latest, windows-latest]
        node: ['20.19', '26']
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: ${{ matrix.node }}
      # The commands of docs/getting-started/install.md.
      - if: runner.os == 'macOS'
        run: make install
      - if: runner.os == 'Windows'
        shell: pwsh
        run: npm install --global "./$(npm pack --silent)"
      - run: piko --version
      - run: npx vitest run test/packaging/smoke.test.ts
