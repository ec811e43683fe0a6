# Checks a tagged commit, and keeps the files of .ci/release as an artifact. It publishes nothing: see RELEASING.md.
name: Release
on:
  push:
    tags: ['v*']
permissions:
  contents: read
jobs:
  checks:
    uses: ./.github/workflows/change.yml
  build:
    needs: checks
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: node:26-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - run: .ci/release --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v7
        with:
          name: warren-${{ github.ref_name }}
          path: release
          if-no-files-found: error
