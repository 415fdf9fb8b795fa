# When a version tag is pushed, publishes a GitHub release with that version's CHANGELOG.md section, the package,
# the outputs reader, their checksums and an attestation. See .github/CONTRIBUTING.md for the release procedure.
name: release
on:
  push:
    tags: ["v[0-9]*"]
permissions: {}
concurrency:
  group: release
  cancel-in-progress: false

jobs:
  test:
    uses: ./.github/workflows/weekly.yml
    permissions:
      contents: read

  release:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: github-release
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: .ci/release-notes "$GITHUB_REF_NAME" >"$RUNNER_TEMP/notes.md"
      - uses: ./.github/actions/setup
      - run: npm run translations
      - run: npm pack . ./reader
      - run: sha256sum consul-alicloud-*.tgz >SHA256SUMS
      - uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        # In a private repository, attestations need GitHub Enterprise Cloud.
        if: github.event.repository.visibility == 'public' || vars.ATTEST_RELEASES == 'true'
        with:
          subject-checksums: SHA256SUMS
      - name: Release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file "$RUNNER_TEMP/notes.md" consul-alicloud-*.tgz SHA256SUMS
