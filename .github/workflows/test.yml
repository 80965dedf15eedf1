name: test

on:
  push:
    branches: [main]
  pull_request:

jobs:
  linux:
    runs-on: ubuntu-latest
    container:
      image: swift:6.3-bookworm
      # Some tests mount small disks, or run in network namespaces of their own.
      # Others wait for orphans to vanish, which takes a process 1 that reaps them.
      options: --privileged --init
    timeout-minutes: 90
    steps:
      # With the history, which has the examples of the release before.
      - uses: actions/checkout@v4
        with: {fetch-depth: 0}
      - run: git config --global --add safe.directory "$PWD"
      # The linter for TypeScript is from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none}
      - run: .ci/run

  # Has never been run: see docs/reference/limits.md.
  macos:
    runs-on: macos-15
    env:
      # The runner's default Xcode has Swift 6.1.
      DEVELOPER_DIR: /Applications/Xcode_26.3.app/Contents/Developer
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: .ci/run
