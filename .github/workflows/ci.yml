name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # These three jobs share the tests of `make test-all`. Each job checks style, types and its part of the rules first.
  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      # A rule that fails in one job also ends the other jobs.
      fail-fast: true
      matrix:
        part: [1, 2, 3]
    # The tests run as root on Debian, and create namespaces and mounts. The init process reaps their orphans.
    container:
      image: python:3.14-trixie
      options: --privileged --init
    steps:
      # The tests of compatibility run earlier commits, so they need the whole history.
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - name: Copy Node.js to where the sandbox sees it
        run: cd "$(dirname "$(command -v node)")/.." && cp -a bin lib /usr/local
      - run: git config --system safe.directory "$PWD"
      - run: .ci/run ${{ matrix.part }}/${{ strategy.job-total }}

  # This job runs the tests that the job `test` leaves out.
  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: python:3.14-trixie
      options: --privileged --init
    env:
      AGGREGATOR_TEST_NO_SKIP: "1"
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - name: Copy Node.js to where the sandbox sees it
        run: cd "$(dirname "$(command -v node)")/.." && cp -a bin lib /usr/local
      - run: git config --system safe.directory "$PWD"
      - run: .ci/install --slow
      - run: make slow

  # This job runs the quick tests as on a laptop: with the newest Python, without root and without a compiler.
  newest-python:
    if: github.event_name != 'schedule'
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
