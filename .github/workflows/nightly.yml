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
      image: node:26-bookworm
      # The tests create namespaces and mount file systems.
      options: --privileged --init
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The upgrade tests build earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/tools
        with:
          packages: maven
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - name: Download Consul 1.16.4 for the interop tests
        shell: bash
        run: |
          cd "$(mktemp -d)"
          archive=consul_1.16.4_linux_amd64.zip
          for file in "$archive" consul_1.16.4_SHA256SUMS; do
            curl --fail --silent --show-error --location --retry 3 --remote-name \
              "https://releases.hashicorp.com/consul/1.16.4/$file"
          done
          # This also fails if the list has no line for the archive.
          awk -v name="$archive" '$2 == name' consul_1.16.4_SHA256SUMS | sha256sum --check --strict
          unzip -q "$archive" consul
          # Some tests run as nobody, and none may find it on the PATH.
          install -D -m 755 consul /opt/consul-1.16.4/consul
          echo REAL_CONSUL_1_16=/opt/consul-1.16.4/consul >>"$GITHUB_ENV"
      - run: .ci/run --full
