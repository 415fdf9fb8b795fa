# Runs .ci/run in shards, for every pull request. Needs no secrets, so it also runs for forks.
name: test
on:
  pull_request:
permissions: {}
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        shard: [1/4, 2/4, 3/4, 4/4]
    env:
      SHARD: ${{ matrix.shard }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # The upgrade tests deploy earlier releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          pulumi: "true"
      - name: Install the tests' tools
        run: sudo env "PATH=$PATH" "HOME=$HOME" .ci/install-tools
      - name: Run as root, for the system and e2e suites
        run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true .ci/run --shard "$SHARD"
