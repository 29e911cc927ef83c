"""Snapshots as programs and the page ask for them."""

from __future__ import annotations

from urllib.parse import quote

import pytest

from tests.frontends.cli.inprocess import run_well
from tests.frontends.http.conftest import Site


@pytest.mark.steady
def test_files_are_listed_read_compared_and_brought_back_as_they_were(site: Site) -> None:
    for name in ("a", "b & c"):
        assert site.file("PUT", f"days/{name}", b"then").status == 201
    made = site.call("POST", "/snapshots", {"prefix": "days", "name": "<b>1"})
    assert (made.status, made.json["files"], made.json["name"]) == (201, 2, "<b>1")
    assert site.file("PUT", "days/a", b"later").status == 201
    assert site.file("DELETE", "days/b & c").status == 200
    assert site.call("GET", "/snapshots").json["snapshots"] == [made.json]
    at = f"at={quote(made.json['created'])}"
    then = site.call("GET", f"/files?prefix=days/&delimiter=/&{at}").json["files"]
    assert [(one["key"], one["size"]) for one in then] == [("days/a", 4), ("days/b & c", 4)]
    part = site.file("GET", "days/a", query=f"?{at}", Range="bytes=1-")
    assert (part.status, part.body) == (206, b"hen")
    assert site.file("GET", "days/a", query=f"?{at}", If_None_Match=part.headers["etag"]).status == 304
    assert site.call("GET", f"/info/days/a?{at}").json["size"] == 4
    cap = site.call("POST", "/share", {"key": "days/a", "at": "<b>1"}).json["cap"]
    assert site.call("POST", "/shared", {"cap": cap}).json["size"] == 4

    diff = f"/snapshots/diff?before={quote('<b>1')}&prefix=days/"
    first = site.call("GET", f"{diff}&limit=1").json
    assert ([one["what"] for one in first["changes"]], first["next"]) == (["changed"], "days/a")
    rest = site.call("GET", f"{diff}&start_after={first['next']}").json
    assert [(one["key"], one["what"], one["after"]) for one in rest["changes"]] == [("days/b & c", "removed", None)]
    assert rest["next"] is None

    back = site.call("POST", "/snapshots/restore", {"key": "days", "at": made.json["created"]})
    assert [one["key"] for one in back.json["files"]] == ["days/a", "days/b & c"]
    assert site.file("GET", "days/a").body == b"then"
    assert site.call("DELETE", f"/snapshots/{made.json['id']}").json == made.json
    assert site.call("DELETE", f"/snapshots/{made.json['id']}").status == 404
    assert site.call("GET", f"/files?prefix=days/&{at}").status == 404


@pytest.mark.steady
@pytest.mark.parametrize(
    ("path", "status"),
    [
        ("/files?at=", 404),
        ("/files?at=someday", 404),
        ("/files/a?at=now&version=1", 400),
        ("/snapshots/diff", 400),
        ("/snapshots/diff?before=now&limit=1001", 400),
        (f"/files?at={'x' * 9000}", 404),
    ],
    ids=lambda value: str(value)[:40],
)
def test_times_that_make_no_sense_are_refused(site: Site, path: str, status: int) -> None:
    answer = site.call("GET", path)
    assert (answer.status, bool(answer.json["hint"])) == (status, True)


@pytest.mark.full
def test_an_imported_snapshot_is_listed_read_and_brought_back(site, tmp_path):
    (tmp_path / "a").write_text("then")
    run_well(site.home, "backup", str(tmp_path), "--as", "old", "--time", "2020-01-01")
    [made] = [one for one in site.call("GET", "/snapshots").json["snapshots"] if one["imported"]]
    assert [one["key"] for one in site.call("GET", "/files?prefix=old/&at=2020").json["files"]] == ["old/a"]
    assert site.file("GET", "old/a", query="?at=2020").body == b"then"
    assert site.call("POST", "/snapshots/restore", {"key": "old", "at": made["id"]}).status == 200
    assert site.call("DELETE", f"/snapshots/{made['id']}").status == 200
    assert site.file("GET", "old/a").body == b"then"


@pytest.mark.safety
@pytest.mark.steady
def test_http_delete_of_a_snapshot_keeps_the_other_snapshots_and_the_current_file(site: Site) -> None:
    ids = {}
    for content in (b"first", b"second", b"third"):
        site.file("PUT", "drafts/letter", content)
        ids[content] = site.call("POST", "/snapshots", {"prefix": "drafts"}).json["id"]

    assert site.call("DELETE", f"/snapshots/{ids.pop(b'second')}").status == 200

    for content, snapshot in ids.items():
        assert site.file("GET", "drafts/letter", query=f"?at={snapshot}").body == content
        assert site.call("DELETE", f"/snapshots/{snapshot}").status == 200
    assert site.file("GET", "drafts/letter").body == b"third"
