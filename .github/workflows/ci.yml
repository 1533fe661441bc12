name: CI

on:
  push:
    branches: [main]
    tags: ["**"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  quick:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    defaults:
      run:
        shell: bash
    env:
      PYTHONUTF8: "1"
    steps:
      # The tests compare files byte for byte.
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - name: Install from source
        run: |
          python -m pip install --require-hashes -r requirements/dev.txt
          python -m pip install --no-deps --editable .
      - name: Run a scenario
        run: swimnomad run kill-one
      - name: Test the protocol and the simulator
        if: runner.os != 'Linux'
        run: python -m pytest -n auto -q -m "not (needs or slow or long or real_clock or live)" tests/protocol tests/sim
      - name: Run real agents
        if: runner.os != 'Windows'
        run: swimnomad demo
      - name: Run the tests that need only Python
        if: runner.os == 'Linux'
        run: make test test-integration

  stages:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    env:
      IS_FULL: ${{ github.ref_type == 'tag' || github.event_name == 'schedule' || github.event_name == 'workflow_dispatch' }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - uses: mamba-org/setup-micromamba@v3
      - name: Allow user namespaces, which the hosts backend uses without root
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: .ci/run
        if: env.IS_FULL != 'true'
        timeout-minutes: 45
      - run: .ci/run full
        if: env.IS_FULL == 'true'

  fuzz:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: make fuzz TIME=30m
