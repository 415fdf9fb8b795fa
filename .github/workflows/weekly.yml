# Runs `.ci/run --weekly` every week, plus the tests against HashiCorp's official Consul releases, to give early warning of
# an approaching expiry date or a breaking Consul release. For a tag, it runs `.ci/run --release` instead.
#
# If a run fails, GitHub notifies the user who last changed `cron`. See docs/contributing/assumptions/pipelines.md for what GitHub
# documents about schedules.
name: weekly
on:
  schedule:
    - cron: "41 18 * * 0"
  workflow_dispatch:
  workflow_call:
permissions: {}
concurrency:
  group: weekly-${{ github.ref }}
  cancel-in-progress: false

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    permissions:
      contents: read
    strategy:
      fail-fast: false
      matrix:
        # Scripts in .ci.
        command:
          - run --shard 1/6
          - run --shard 2/6
          - run --shard 3/6
          - run --shard 4/6
          - run --shard 5/6
          - run --shard 6/6
          - with-release 1.22
          - with-release 2
    env:
      COMMAND: ${{ matrix.command }}
      SCOPE: ${{ github.ref_type == 'tag' && '--release' || '--weekly' }}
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
        run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true MACHINES=required .ci/$COMMAND "$SCOPE"
