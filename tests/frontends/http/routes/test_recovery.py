"""The routes for the day after a loss, in a home that has lost nothing. The story is in tests/browser."""

from __future__ import annotations

import pytest

from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.full


def test_nothing_waits(site: Site) -> None:
    assert site.call("GET", "/replaceable").json == {"computers": []}
    assert site.call("GET", "/backups").json == {"folders": [], "on_problem": {}, "targets": []}
    assert site.call("GET", "/restorations").json == {"restorations": []}
    assert site.call("POST", "/replacements", {"id": "a" * 52}).status == 404


@pytest.mark.parametrize("path", ["/restorations", "/backups/resume", "/backups/dismiss"])
def test_a_folder_is_named_by_its_stored_path_and_never_by_a_local_path(site: Site, path: str) -> None:
    assert site.call("POST", path, {"key": "photos"}).status == 404
    assert site.call("POST", path, {"key": "photos", "folder": "photos"}).status == 400
