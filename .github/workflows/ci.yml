name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    # The tests run as root on Debian, and create namespaces and mounts. The init process reaps their orphans.
    container:
      image: python:3.11-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: .ci/run

  # This job runs the quick tests as on a laptop: with the newest Python, without root and without a compiler.
  newest-python:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    env:
      CC: /bin/false
      CXX: /bin/false
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: make test
