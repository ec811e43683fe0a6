# Runs .ci/run for each change, and before a release.
name: Change
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The checks install Debian's packages, mount file systems and create network namespaces.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade tests build former releases
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: .ci/run
