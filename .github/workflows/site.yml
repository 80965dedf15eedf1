# Publishes the manual to GitHub Pages when it is started by hand, for example after a release.
# In the repository's settings, the source of Pages must be "GitHub Actions".
# No test runs this file, only the script that it calls.
name: site

on: workflow_dispatch

permissions:
  contents: read
  pages: write
  id-token: write

concurrency: site

jobs:
  publish:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - uses: actions/checkout@v4
      - id: pages
        uses: actions/configure-pages@v5
      - run: tools/site
        env:
          HOLDFAST_SITE_URL: ${{ steps.pages.outputs.base_url }}
          HOLDFAST_SOURCE_URL: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.sha }}
      - uses: actions/upload-pages-artifact@v3
        with: {path: .build/site/html}
      - id: deployment
        uses: actions/deploy-pages@v4
