# Publishes the documentation site to GitHub Pages after a merge.
#
# Requires Settings > Pages > Source: GitHub Actions, and this repository variable:
#   SITE_BASE: the site's base path: /<repository>/, or / for a custom domain. If unset, the site is not published.
name: site
on:
  push:
    branches: [main]
permissions: {}
concurrency:
  group: site
  cancel-in-progress: false

jobs:
  build:
    if: vars.SITE_BASE != ''
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: npm run site -- --base "$SITE_BASE" --sources "$SOURCES"
        env:
          SITE_BASE: ${{ vars.SITE_BASE }}
          SOURCES: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.sha }}
      - uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
        with:
          path: hack/site/dist

  deploy:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment: github-pages
    steps:
      - uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0
