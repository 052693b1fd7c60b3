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
      image: golang:1.26-bookworm # the tests expect Debian 12's databases
      options: --init --shm-size 10g
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with: {node-version: 22}
      - run: apt-get update && apt-get install -y python3-pip python3-venv
      - run: git config --global safe.directory "$PWD"
      - run: .ci/run
