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
      options: --privileged
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      # The archive drill gets SeaweedFS from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none}
      - run: .ci/run

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: .ci/run
