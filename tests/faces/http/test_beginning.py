"""What is left to do in a new home."""

from __future__ import annotations

import re

from tests.faces.http.conftest import Site


def test_the_recovery_words_are_printed_and_tried_once(site: Site) -> None:
    kit = site.call("GET", "/kit")
    assert kit.headers["cache-control"] == "no-store"
    words = re.findall(r"<small>\d+</small> ([a-z]+)<", kit.body.decode())
    assert (len(words), site.call("GET", "/to-do").json["words_tried"]) == (24, None)
    assert site.call("POST", "/kit/try", {"words": {"3": "wrong"}}).json == {"right": False}
    assert site.call("POST", "/kit/try", {"words": {"0": words[-1]}}).json == {"right": False}
    assert site.call("GET", "/to-do").json["words_tried"] is None
    assert site.call("POST", "/kit/try", {"words": {"3": f" {words[2].title()} ", "24": words[23]}}).json["right"]
    assert site.call("GET", "/to-do").json["words_tried"] is not None


def test_an_invite_is_drawn_as_a_code(site: Site) -> None:
    invite = site.call("POST", "/invites", {}).json["invite"]
    rows = site.call("POST", "/codes", {"text": invite}).json["rows"]
    assert {len(row) for row in rows} == {len(rows)}
    assert rows[0].startswith("1111111")
    assert site.call("POST", "/codes", {"text": "é" * 4001}).status == 400


def test_a_service_is_installed_only_for_who_names_this_node(site: Site) -> None:
    assert site.call("POST", "/service", {"node": "x"}).status == 400
