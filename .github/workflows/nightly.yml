# Untried: see "Workflows" in CONTRIBUTING.md.
name: nightly
on:
  schedule:
    - cron: 17 2 * * *
  workflow_dispatch:
permissions:
  contents: read
jobs:
  long:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    container:
      image: golang:1.27-bookworm # the tests expect Debian 12's databases
      options: --init --shm-size 10g --privileged # for namespaces and podman
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0} # the step compat builds the releases
      - uses: actions/setup-node@v5
        with: {node-version: 26}
      - uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: 25}
      - run: apt-get update && apt-get install -y maven
      - run: git config --global safe.directory "$PWD"
      - run: .ci/long
  vulnerabilities:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version: "1.27", check-latest: true}
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.10.0 ./...
