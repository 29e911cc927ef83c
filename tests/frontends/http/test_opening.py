"""`capsa web` opens a browser without showing the sign-in link to other users of the computer."""

from __future__ import annotations

import os
import re
import tempfile
import webbrowser
from pathlib import Path
from urllib.parse import urlsplit
from urllib.request import url2pathname

import pytest

from capsa.platform.privacy import is_private
from tests.frontends.cli.inprocess import run_well


@pytest.fixture
def opened(site, monkeypatch):
    """The argument of each browser that was started, with its file and whether that was private. Each signs in."""
    seen = []

    def browse(argument):
        file = Path(url2pathname(urlsplit(argument).path))
        seen.append((argument, file, is_private(file)))
        link = re.search(r'url=(.*?)"', file.read_text())[1]
        return site.sign_in(link.removeprefix(site.url)).call("GET", "/local/backups").status == 200

    monkeypatch.setattr(webbrowser, "open", browse)
    return seen


@pytest.mark.safety
def test_the_browser_gets_the_name_of_a_private_file_and_never_the_link(site, opened, tmp_path):
    leftover, mine = tmp_path / f"capsa-sign-in-{16 * '0'}.html", tmp_path / "capsa-sign-in-notes.html"
    for old in (leftover, mine):
        old.touch()
        os.utime(old, (0, 0))
    link = run(site, HOME=str(tmp_path))
    [(argument, file, was_private)] = opened
    assert link.partition("code=")[2] not in argument
    # A browser from a Snap package reads neither hidden files nor the temporary folder.
    assert (file.parent, file.name.startswith("."), was_private) == (tmp_path, False, True)
    assert site.ask("HEAD", link.removeprefix(site.url)).status == 403
    assert list(tmp_path.iterdir()) == [mine]


@pytest.mark.steady
def test_without_a_home_folder_the_file_is_a_temporary_one(site, opened, tmp_path):
    run(site, HOME=str(tmp_path / "missing"))
    [(_, file, was_private)] = opened
    assert (file.parent, was_private, file.exists()) == (Path(tempfile.gettempdir()), True, False)


@pytest.mark.steady
def test_without_a_browser_the_link_still_works_and_no_file_stays(site, monkeypatch, tmp_path):
    monkeypatch.setattr(webbrowser, "open", lambda _: False)
    link = run(site, HOME=str(tmp_path))
    assert site.ask("GET", link.removeprefix(site.url)).status == 200
    assert not list(tmp_path.iterdir())


def run(site, **variables):
    """Run `capsa web`, and return the link that it prints."""
    with pytest.MonkeyPatch.context() as patch:
        for name, value in variables.items():
            patch.setenv(name, value)
        return run_well(site.home, "web").last["url"]
