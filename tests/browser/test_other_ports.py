"""A real browser gives a server on another port of this computer nothing of its login."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from queue import SimpleQueue
from threading import Thread

import pytest
from playwright.sync_api import expect

from capsa.api.web.browser import open_in_browser

pytestmark = pytest.mark.big


@pytest.fixture
def other_application():
    """The address of another local web application, and the heads of the requests that it has received."""
    received = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            received.append(f"{self.path}\n{self.headers}")
            self.send_response(200)
            self.send_header("Content-Type", "text/html")
            self.end_headers()
            self.wfile.write(b"<title>Another application</title>")

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}", received
        server.shutdown()


def test_another_local_application_gets_no_part_of_the_login(site, open_page, other_application):
    address, received = other_application
    site.file("PUT", "diary", b"private")
    page = open_page()
    key = page.evaluate("localStorage.getItem('session-key')")
    for path in ("/", "/api/v1/files", "/session/"):
        page.goto(f"{site.url}/#/files/")
        expect(page.get_by_text("diary")).to_be_visible()
        page.evaluate("url => { location.href = url }", address + path)
        expect(page).to_have_title("Another application")
    assert page.evaluate("[document.cookie, document.referrer, localStorage.length]") == ["", "", 0]
    assert len(received) >= 3
    assert not [head for head in received if "cookie" in head.lower() or key in head]
    assert page.goto(f"{site.url}/api/v1/files/diary").status == 401


def test_the_file_of_capsa_web_signs_in_all_tabs_also_for_this_computers_disk(site, browser, tmp_path, monkeypatch):
    arguments = SimpleQueue()
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr("webbrowser.open", lambda argument: arguments.put(argument) or True)
    with browser.new_context() as context, ThreadPoolExecutor() as pool:
        opening = pool.submit(open_in_browser, site.url + site.local_link(), None)
        page = context.new_page()
        page.goto(arguments.get(timeout=60))
        expect(page.get_by_role("heading", name="Files")).to_be_visible()
        opening.result()
        assert not list(tmp_path.glob("*.html"))
        tab = context.new_page()
        tab.goto(site.url)
        tab.reload()
        expect(tab.get_by_role("heading", name="Files")).to_be_visible()
        assert tab.evaluate("import('/api.js').then((api) => api.call('GET', '/to-do'))")["local"]
