# Untried: see "Workflows" in CONTRIBUTING.md.
name: gate
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: golang:1.27-bookworm # the tests expect Debian 12's databases
      options: --init --shm-size 10g
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with: {node-version: 26}
      - uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - run: git config --global safe.directory "$PWD"
      - run: .ci/run
