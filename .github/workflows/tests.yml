name: Tests and packages

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  linux:
    runs-on: ubuntu-latest
    container: python:3.15-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests run earlier releases from the history
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

  # The tests that do not need Linux. These commands also work in a terminal.
  portable:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: macos-latest, own-tests: "" }
          - { os: windows-latest, own-tests: tests/windows }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - name: Make a virtual environment, without the packages that the runner brings
        shell: bash
        run: |
          python -m venv "$RUNNER_TEMP/venv"
          printf '%s\n' "$RUNNER_TEMP/venv/bin" "$RUNNER_TEMP/venv/Scripts" >> "$GITHUB_PATH"
      - run: python tools/locked_pip.py install ".[cloud,fsspec,keychain,test]"
      - run: python -m tools.lock_check
      - run: python -m pytest --refuse-skips -m "not big and not long" "@tests/portable.txt" ${{ matrix.own-tests }}
      - run: capsa doctor --self-test
        if: ${{ !cancelled() }}

  packages:
    runs-on: ubuntu-latest
    container:
      image: python:3.15-bookworm # the packages for Linux need a glibc that is as new as this one's
      options: --privileged # for the network namespace of the tests under Wine
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
      - run: make deb single-file
      - run: make test-windows # which builds the installer
      - run: .venv/bin/python tools/locked_pip.py wheel --no-deps --wheel-dir dist .
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: dist
          if-no-files-found: error

  installer:
    needs: packages
    runs-on: windows-latest
    timeout-minutes: 20
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: packages
      - name: Install, test, upgrade and uninstall
        run: |
          $PSNativeCommandUseErrorActionPreference = $true
          function Invoke-Silently($file) {
            $process = Start-Process $file /S -PassThru
            $null = $process.Handle # keeps the exit code available
            $process.WaitForExit() # -Wait would also wait for the node that the installer starts
            if ($process.ExitCode) { throw "$file exited with status $($process.ExitCode)." }
          }
          $installer = (Get-Item capsa-*-windows-x64.exe).FullName
          Invoke-Silently $installer
          $env:Path = [Environment]::GetEnvironmentVariable("Path", "User") + ";$env:Path"
          capsa doctor --self-test
          capsa init --name CI --copies 0 --no-passphrase | Out-Null
          capsa service install '--' --listen none --http off
          Invoke-Silently $installer
          if (-not (capsa --json service status | ConvertFrom-Json).running) { throw "The node did not start again." }
          Start-Process "$env:LOCALAPPDATA\Programs\capsa\uninstall.exe" /S -Wait
          if (Test-Path "$env:LOCALAPPDATA\Programs\capsa\program") { throw "The program was not removed." }
