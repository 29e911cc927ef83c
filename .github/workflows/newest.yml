# Shows whether the lock file can be renewed, and whether capsa works for those who install it without the lock file.
name: Newest dependencies

on:
  schedule:
    - cron: "23 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test-all:
    strategy:
      fail-fast: false
      matrix:
        python: ["3.14", "3.15"]
    runs-on: ubuntu-latest
    container: python:${{ matrix.python }}-bookworm
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests run earlier releases from the history
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/install
      - run: make lock PYTHON=/usr/local/bin/python3
      - run: git diff constraints.txt
      - uses: actions/upload-artifact@v4
        with:
          name: constraints-${{ matrix.python }}
          path: constraints.txt
      - run: make test-all
      - name: List the versions that upper bounds exclude
        if: ${{ !cancelled() }}
        run: .venv/bin/python -m pip list --outdated
