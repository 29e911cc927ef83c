from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from http.cookies import SimpleCookie
from urllib.parse import quote

import pytest

from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.steady


def test_a_file_comes_back_whole_in_part_and_from_the_trash(site: Site) -> None:
    put = site.file("PUT", "films/søster & bror.txt", b"hello world")
    assert (put.status, put.json["copies"]["durable"]) == (201, 1)
    got = site.file("GET", "films/søster & bror.txt")
    assert (got.status, got.body) == (200, b"hello world")
    names = "filename=\"s_ster _ bror.txt\"; filename*=UTF-8''s%C3%B8ster%20%26%20bror.txt"
    assert names in got.headers["content-disposition"]
    part = site.file("GET", "films/søster & bror.txt", Range="bytes=6-")
    assert (part.status, part.body, part.headers["content-range"]) == (206, b"world", "bytes 6-10/11")
    assert site.file("GET", "films/søster & bror.txt", If_None_Match=got.headers["etag"]).status == 304
    assert site.call("GET", "/files?delimiter=/").json["folders"] == ["films/"]
    assert site.file("DELETE", "films/søster & bror.txt").status == 200
    assert site.file("GET", "films/søster & bror.txt").status == 404
    assert site.call("POST", "/trash/restore", {"key": "films/søster & bror.txt"}).status == 200
    assert site.file("GET", "films/søster & bror.txt").body == b"hello world"


def test_a_put_can_insist_on_what_is_there(site: Site) -> None:
    assert site.file("PUT", "note", b"one", If_None_Match="*").status == 201
    assert site.file("PUT", "note", b"two", If_None_Match="*").status == 412
    etag = site.file("HEAD", "note").headers["etag"]
    assert site.file("PUT", "note", b"two", If_Match=etag).status == 201
    assert site.file("PUT", "note", b"three", If_Match=etag).status == 412
    assert site.file("GET", "note").body == b"two"


@pytest.mark.parametrize(
    "headers",
    [
        {},
        {"Authorization": "Bearer wrong"},
        {"Cookie": "capsa=1"},
        {"Host": "evil.example"},
        {"Origin": "https://evil.example"},
        {"Sec-Fetch-Site": "cross-site"},
    ],
)
def test_strangers_and_other_sites_are_refused(site: Site, headers: dict[str, str]) -> None:
    known = {"Authorization": f"Bearer {site.token}"} if set(headers) & {"Host", "Origin", "Sec-Fetch-Site"} else {}
    answer = site.ask("PUT", "/api/v1/files/theirs", b"x", {**known, **headers})
    assert answer.status in (401, 403, 421)
    assert site.file("GET", "theirs").status == 404


def test_a_link_lets_a_browser_in_once(site: Site) -> None:
    path = site.call("POST", "/logins").json["path"]
    cookie = site.ask("GET", path).headers["set-cookie"]
    assert "HttpOnly" in cookie
    assert "samesite=strict" in cookie.lower()
    [parsed] = SimpleCookie(cookie).values()
    assert site.ask("GET", f"{parsed['path']}api/v1/status", headers={"Cookie": cookie.partition(";")[0]}).status == 200
    assert site.ask("GET", path).status == 403


def test_files_and_folders_are_found_by_words_of_their_names(site: Site) -> None:
    for path in ("Été/Søren à la plage.jpg", "Été/menu.txt", "winter/plage.txt"):
        assert site.file("PUT", path, b"x").status == 201

    def find(text: str, more: str = "") -> tuple[list[str], list[str]]:
        found = site.call("GET", f"/search?text={quote(text)}{more}").json
        return [file["key"] for file in found["files"]], found["folders"]

    assert find("PLAGE ete") == (["Été/Søren à la plage.jpg"], [])
    assert find("ete") == ([], ["Été/"])
    assert find("plage", "&limit=1") == (["winter/plage.txt"], [])
    assert find("plage", f"&after={quote('winter/plage.txt')}") == (["Été/Søren à la plage.jpg"], [])
    assert site.call("GET", "/search?text=%20").status == 400
    first = site.call("GET", "/find?pattern=*.txt&limit=1&smaller=2B").json
    second = site.call("GET", f"/find?pattern=*.txt&smaller=2B&after={quote(first['next'])}").json
    assert [file["key"] for file in (*first["files"], *second["files"])] == ["winter/plage.txt", "Été/menu.txt"]
    assert (second["next"], site.call("GET", "/find?newer=soon").status) == (None, 400)
    assert site.call("GET", "/usage?prefix=winter").json["total"]["size"] == 1


def test_an_empty_folder_is_made_and_files_may_follow(site: Site) -> None:
    assert site.call("POST", "/folders", {"key": "new/folder"}).status == 201
    [folder] = site.call("GET", "/files?prefix=new/&delimiter=/").json["files"]
    assert (folder["key"], folder["kind"]) == ("new/folder", "folder")
    assert site.file("PUT", "new/folder/file", b"x").status == 201
    assert site.call("POST", "/folders", {"key": "new/folder/file"}).status == 409
    assert site.call("POST", "/folders", {"key": "../etc"}).status == 400


def test_a_put_names_its_version(site: Site) -> None:
    put = site.file("PUT", "a b/ü#?", b"one")
    assert put.headers["location"] == "/api/v1/files/a%20b/%C3%BC%23%3F"
    got = site.call("GET", put.headers["location"].removeprefix("/api/v1"))
    assert (got.status, got.headers["etag"]) == (200, put.headers["etag"])
    again = site.file("PUT", "a b/ü#?", b"two")
    assert again.headers["etag"] != put.headers["etag"]
    assert site.file("GET", "a b/ü#?", If_None_Match=put.headers["etag"]).body == b"two"


def test_of_many_who_insist_on_the_same_one_stores(site: Site) -> None:
    first = site.file("PUT", "shared", b"0").headers["etag"]
    with ThreadPoolExecutor(8) as pool:
        puts = [pool.submit(site.file, "PUT", "shared", b"%d" % number, If_Match=first) for number in range(1, 9)]
        ended = site.file("PUT", "ended", b"0").headers["etag"]
        removals = [pool.submit(site.file, "DELETE", "ended", If_Match=ended) for _ in range(8)]
        new = [pool.submit(site.file, "PUT", "only", b"same", If_None_Match="*") for _ in range(8)]
    assert sorted(put.result().status for put in puts) == [201] + 7 * [412]
    assert sorted(put.result().status for put in new) == [201] + 7 * [412]
    assert sorted(removal.result().status for removal in removals) == [200] + 7 * [412]
    assert len(site.call("GET", "/versions/shared").json["versions"]) == 2


@pytest.mark.parametrize(
    "headers", [{"Content_Range": "bytes 1-3/9"}, {"If_Match": ""}, {"If_None_Match": " , "}], ids=str
)
def test_a_put_that_may_not_mean_the_whole_file_stores_nothing(site: Site, headers: dict[str, str]) -> None:
    site.file("PUT", "whole", b"whole")
    assert site.file("PUT", "whole", b"hol", **headers).status == 400
    assert site.file("GET", "whole").body == b"whole"


def test_a_stored_program_is_no_part_of_the_page(site: Site) -> None:
    site.file("PUT", "run.js", b"alert(1)")
    for used_as, status in (("script", 403), ("serviceworker", 403), ("style", 403), ("empty", 200), ("document", 200)):
        assert site.file("GET", "run.js", Sec_Fetch_Dest=used_as).status == status


@pytest.mark.safety
def test_neither_a_discarded_body_nor_the_conditional_deletion_of_a_missing_file_succeeds(site: Site) -> None:
    etag = site.file("PUT", "jobs/one", b"work").headers["etag"]
    assert site.file("DELETE", "jobs/one", If_Match=etag).status == 200
    for query in ("", "?recursive=true"):
        assert [site.file("DELETE", "jobs/one", query=query, If_Match=one).status for one in (etag, "*")] == [412, 412]
    site.file("PUT", "jobs/two", b"work")
    assert [site.file("PUT", path, b"content").status >= 400 for path in ("", "jobs", "jobs/")] == [True] * 3
