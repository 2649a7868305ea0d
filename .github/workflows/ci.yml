# Runs .ci/run for each pull request and each push to main.
name: CI

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests use Debian's packages of other servers. Some create network and mount namespaces, and kill servers' process trees.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    env:
      VESTA_CACHE: /var/cache/vesta
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      # Debian 12's Python and Node.js are too old for the tests. The version of Python is in .python-version.
      - uses: astral-sh/setup-uv@v7
        with:
          activate-environment: true
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/cache@v5
        with:
          path: |
            /var/cache/vesta
            /usr/local/cargo/registry
          key: gate-${{ hashFiles('Cargo.toml', 'Cargo.lock', 'tests/tool') }}
      - name: Let root use the runner's checkout
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
