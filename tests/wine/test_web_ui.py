"""Chromium on Linux in front of the web UI of the installed program."""

from __future__ import annotations

import re
import shutil
import socket

import pytest

from tests.browser.conftest import DESKTOP, browser, playwright, press  # noqa: F401
from tests.browser.waiting import PATIENCE_MS, see
from tests.wine.computer import PATIENCE_S, TESTER
from tests.wine.folders import describe, fill

pytestmark = pytest.mark.big


def open_start_menu_entry(windows, work) -> str:
    """Return the link in the file that the program opens. The browser on Windows is a script that passes it on."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(PATIENCE_S)
        script = work / "browser.py"
        script.write_text(
            "import socket, sys, urllib.request; page = urllib.request.urlopen(sys.argv[1]).read(); "
            f"socket.create_connection({server.getsockname()}).send(page)"
        )
        command = f"'{windows.path(TESTER / 'python.exe')}' '{windows.path(script)}' %s"
        windows.run("start", windows.shortcut, variables={"BROWSER": command})
        with server.accept()[0] as connection:
            return re.search(r'href="(.*?)"', connection.recv(10_000).decode())[1]


def test_a_new_user_backs_up_documents_to_a_drive_in_the_browser(windows, work, drive_e, browser):  # noqa: F811
    documents = windows.user / "Documents"
    before = describe(fill(documents))
    with browser.new_context(viewport=DESKTOP) as context:
        context.set_default_timeout(PATIENCE_MS)
        page = context.new_page()
        page.goto(open_start_menu_entry(windows, work))
        page.get_by_role("button", name="Just me, with a disk").click()
        page.get_by_label("Your name").fill("Ann")
        press(page, "Continue", "Choose a disk …")
        (drive_e / "USB-1").mkdir()
        page.get_by_label("Folder or address").fill("E:\\USB-1")
        press(page, "Use it for backups")
        see(page, "USB-1: has everything")
        press(page, "Choose a folder …", "Documents", "Back up this folder")
        see(page, "Your recovery words are not saved yet")
        press(page, "Show and print")
        page.frame_locator("iframe").locator(".words").wait_for()
        press(page, "I have the words on paper")
        see(page, "files are safe on USB-1")
        page.get_by_role("link", name="Backups", exact=True).click()
        see(page, "Last stored")

        shutil.rmtree(documents)
        documents.mkdir()
        windows.capsa("restore", "Documents", "-o", work)
        assert describe(work / "Documents") == before
        assert windows.capsa("service", "status")[-1]["installed"]
        assert windows.capsa("stop") == [{"stopped": True}]
