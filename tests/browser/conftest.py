"""Real Chromium in front of a running node."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Browser, Page, Playwright, expect, sync_playwright

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.http.conftest import Site

DESKTOP: Final = {"width": 1280, "height": 800}
PHONE: Final = {"width": 390, "height": 844}

# Expectations wait as long as clicks do. Their own default, five seconds, would assert the speed of the machine.
expect.set_options(timeout=30_000)


@pytest.fixture(scope="module")
def playwright() -> Iterator[Playwright]:
    """What drives browsers; while it is there, tests elsewhere can run no event loop."""
    with sync_playwright() as playwright:
        yield playwright


def launch(playwright: Playwright, *, wrapper: Path | None = None) -> Browser:
    """Start Chromium as the system has it, which asks nobody but the node; a `wrapper` is a program that starts it."""
    path = shutil.which("chromium")
    assert path, "install Chromium"
    return playwright.chromium.launch(executable_path=wrapper or path, args=["--disable-background-networking"])


@pytest.fixture(scope="module")
def browser(playwright: Playwright) -> Iterator[Browser]:
    """Chromium in front of nodes on this computer."""
    browser = launch(playwright)
    yield browser
    browser.close()


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    """A home alone in its network, whose node runs in a process of its own."""
    home = tmp_path / "ann"
    capsa.create_home(home, name="Ann", copies=0)
    with NodeProcess.started(
        home, "--listen", "none", "--http", "127.0.0.1:0", environment={"HOME": str(tmp_path)}
    ) as node:
        yield Site(home, str(node.http))


def log_in(page: Page, site: Site, place: str = "#/files/") -> Page:
    """Open a place of the page with a link as `capsa web` prints it."""
    page.goto(site.url + site.local_link())
    page.wait_for_url(f"{site.url}/")
    page.goto(f"{site.url}/{place}")
    return page


@pytest.fixture
def open_page(browser: Browser, site: Site) -> Iterator[Callable[..., Page]]:
    """Return what opens a page of the site, logged in; `options` are those of a browser's context."""
    contexts = []

    def open_page(place: str = "#/files/", **options: Any) -> Page:
        contexts.append(browser.new_context(**{"viewport": DESKTOP, **options}))
        return log_in(contexts[-1].new_page(), site, place)

    yield open_page
    for context in contexts:
        context.close()


def check_accessible(page: Page) -> None:
    """Fail if axe finds anything on what the page shows now, in light or dark."""
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme, reduced_motion="reduce")
        found = Axe().run(page)
        assert found.violations_count == 0, f"{scheme}:\n{found.generate_report()}"


def press(page: Page, *names: str) -> None:
    """Click the buttons of these names in turn, each in the topmost dialog that has one."""
    for name in names:
        page.get_by_role("button", name=name, exact=True).last.click()
