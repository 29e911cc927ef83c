"""Browsers and commands on the machines of `tests.walks.lan`."""

from __future__ import annotations

import json
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from playwright.sync_api import Page, Playwright

from tests.browser.conftest import launch
from tests.walks.machines import Machine

_NO_IPV6 = Path("/proc/sys/net/ipv6/conf/all/disable_ipv6")


@contextmanager
def browser_on(machine: Machine, playwright: Playwright, **options: Any) -> Iterator[Page]:
    """Open a page in Chromium on a machine; `options` are those of a page."""
    # A new interface gets its link-local address a second or two late, and Chromium drops its requests at that moment.
    if machine.within and _NO_IPV6.exists():
        subprocess.run([*machine.within, "dd", "status=none", f"of={_NO_IPV6}"], input=b"1", check=True)
    chromium = machine.folder / "chromium"
    chromium.write_text(f'#!/bin/sh\nexec {shlex.join([*machine.within, str(shutil.which("chromium"))])} "$@"\n')
    chromium.chmod(0o700)
    browser = launch(playwright, wrapper=chromium)
    try:
        yield browser.new_page(**options)
    finally:
        browser.close()


def ask(machine: Machine, *words: str) -> dict[str, Any]:
    """Run a command of capsa to its end; its last line."""
    done = subprocess.run(_words(machine, *words), env=machine.environment(), capture_output=True, check=True)
    return dict(json.loads(done.stdout.splitlines()[-1]))


@contextmanager
def running(machine: Machine, *words: str) -> Iterator[dict[str, Any]]:
    """Run a command of capsa until the end of the block; its first line."""
    with subprocess.Popen(_words(machine, *words), env=machine.environment(), stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            yield json.loads(process.stdout.readline())
        finally:
            process.terminate()


def _words(machine: Machine, *words: str) -> list[str]:
    return [*machine.within, sys.executable, "-m", "capsa", "--home", str(machine.folder / "home"), "--json", *words]
