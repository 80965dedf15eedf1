# A tag such as v0.2.0 is built, tried in an empty Debian, and published. Not tried by our tests; the scripts that it calls are.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write

jobs:
  linux:
    runs-on: ubuntu-latest
    container:
      image: swift:6.3-bookworm
      # The package is tried in namespaces of its own.
      options: --privileged
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        # The upgrade is tried from an earlier release.
        with: {fetch-depth: 0}
      - run: git config --global --add safe.directory "$PWD"
      - run: tools/release .build/published
      - run: tools/system/package .build/published
      - run: tools/lib/install gh
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --title "$GITHUB_REF_NAME" --notes-file CHANGELOG.md .build/published/*
        env:
          GH_TOKEN: ${{ github.token }}
