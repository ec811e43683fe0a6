# Runs each part of .ci/nightly as a job of its own, because GitHub ends a job after six hours.
name: Nightly
on:
  schedule:
    - cron: '17 1 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - id: list
        run: |
          parts=$(.ci/nightly --list)
          echo "parts=$parts" >>"$GITHUB_OUTPUT"
  part:
    name: ${{ matrix.part }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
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
      - run: .ci/nightly "$PART"
        env:
          PART: ${{ matrix.part }}
