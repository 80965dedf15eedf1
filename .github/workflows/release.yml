# A tag such as v1.2.0, which `tools/release --cut` makes, is built, tried in an empty Debian, and published.
# No test runs this file, only the scripts that it calls.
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
      # The package is tried in namespaces of its own, on overlays, whose files cannot lie on the container's own overlay.
      options: --privileged --init --tmpfs /tmp:exec,suid,dev
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        # The upgrade is tried from earlier releases.
        with: {fetch-depth: 0}
      - run: git config --global --add safe.directory "$PWD"
      # Fails unless the tag is that of the program's version and of the changelog.
      - run: tools/release .build/published
      - run: tools/system/package .build/published
      - run: tools/lib/install gh
      - run: tools/release --notes | gh release create "$GITHUB_REF_NAME" --verify-tag --title "$GITHUB_REF_NAME" --notes-file - .build/published/*
        env:
          GH_TOKEN: ${{ github.token }}
