"""The page's own files."""

from __future__ import annotations

import re
from importlib.resources import files

import pytest

from tests.frontends.http.conftest import Site

_NAMES = sorted(file.name for file in files("capsa.frontends.http").joinpath("page").iterdir())


@pytest.mark.steady
def test_every_file_of_the_page_is_served_and_runs_nothing_inline(site: Site) -> None:
    for name in _NAMES:
        answer = site.ask("GET", f"/{name}")
        assert answer.status == 200, name
        assert "script-src 'self'" in answer.headers["content-security-policy"]
        text = answer.body.decode()
        if name.endswith((".html", ".svg")):
            assert not re.search(r"<script(?![^>]*\bsrc=)|\son\w+=|\sstyle=|<style|javascript:", text, re.IGNORECASE), (
                name
            )
        for other in re.findall(r"""(?:from|href=|src=|import\() ?["'](?:\./|/)([\w.-]+)["']""", text):
            assert other in _NAMES, f"{name} names {other}"
        assert not re.search(r"""(?:src|href)=["'](?:https?:)?//|import .*["']https?:""", text), name


@pytest.mark.steady
@pytest.mark.parametrize("name", ["", "missing.js", "..%2f__init__.py", "page/main.js", 300 * "a" + ".js"])
def test_nothing_else_is_served(site: Site, name: str) -> None:
    assert site.ask("GET", f"/{name}").status == (404 if name else 200)
