name: Nightly
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  full:
    runs-on: ubuntu-24.04
    container:
      image: node:22-bookworm
      # The tests create namespaces and mount file systems.
      options: --privileged --init
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade tests build earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/tools
        with:
          packages: openjdk-17-jdk-headless maven
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - run: .ci/run --full
