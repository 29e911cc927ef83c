"""`capsa web` where no home is yet, and where its node does not run."""

from __future__ import annotations

from pathlib import Path

import pytest

import capsa
from capsa.api.home.folder import DataDirectory
from tests.frontends.http.websites import website

STEPS = "/api/v1/first-steps"


@pytest.mark.full
def test_a_browser_makes_a_home_and_stays_logged_in_to_its_node(tmp_path: Path) -> None:
    with website(tmp_path / "ann") as site:
        assert site.ask("POST", f"{STEPS}/home", {"name": "Ann"})[0] == 401
        assert site.log_in() == 200
        assert site.ask("POST", f"{STEPS}/home", {"name": "Ann", "homes": 0})[0] == 400
        assert not DataDirectory.exists(tmp_path / "ann")
        assert site.ask("POST", f"{STEPS}/home", {"name": "Ann", "homes": 1}) == (201, {"admitted": True})
        assert site.ask("GET", "/api/v1/status")[1]["running"]
        assert site.ask("PUT", "/api/v1/files/note", "hello")[0] == 201
        assert site.ask("GET", "/api/v1/health")[1]["safety"] == "risk"  # not lost
    with website(tmp_path / "ann") as again:
        assert again.log_in() == 200
        assert again.ask("GET", "/api/v1/files/note")[0] == 200


@pytest.mark.full
def test_an_invite_is_tried_and_joins_and_a_passphrase_need_not_be_typed_twice(tmp_path: Path) -> None:
    capsa.create_home(tmp_path / "ann", name="Ann", copies=1)
    with website(tmp_path / "ann") as ann, website(tmp_path / "ben") as ben:
        ann.log_in()
        ben.log_in()
        invite = ann.ask("POST", "/api/v1/invites", {})[1]["invite"]
        status, facts = ben.ask("POST", f"{STEPS}/invite", {"invite": f"Hello Ben, here it is: {invite}"})
        assert (status, facts["founder"], facts["reached"]) == (200, "Ann", True)
        assert ben.ask("POST", f"{STEPS}/invite", {"invite": invite[:-9]})[0] == 400
        made = ben.ask("POST", f"{STEPS}/home", {"name": "Ben", "invite": invite, "passphrase": "correct horse"})
        assert made == (201, {"admitted": True})
        assert ben.event()["event"] == "ready"
        assert ben.ask("PUT", "/api/v1/files/note", "hello")[1]["copies"]["durable"] == 2


@pytest.mark.full
def test_the_words_and_a_used_invite_bring_an_owner_back(tmp_path: Path) -> None:
    capsa.create_home(tmp_path / "ann", name="Ann", copies=1)
    with website(tmp_path / "ann") as ann, website(tmp_path / "new") as new:
        ann.log_in()
        new.log_in()
        invite = ann.ask("POST", "/api/v1/invites", {})[1]["invite"]
        ben = capsa.join(invite, tmp_path / "ben", name="Ben")
        with capsa.Client(tmp_path / "ben") as client:
            client.write("note", b"hello")
        words = ben.phrase.split()

        read = new.ask("POST", f"{STEPS}/words", {"text": ", ".join([*words[:6], "Runaway", *words[7:]]).title()})[1]
        assert (read["unknown"], read["words"][6]) == ([7], "runaway")
        assert new.ask("POST", f"{STEPS}/words", {"text": "\u00a0".join(words) + "."})[1]["problem"] == ""
        assert new.ask("POST", f"{STEPS}/card", {"text": ann.ask("GET", "/api/v1/card")[1]["card"]})[1]["reached"]
        stranger = capsa.create_home(tmp_path / "eve").phrase
        assert new.ask("POST", f"{STEPS}/recovery", {"words": stranger, "card": invite})[0] == 409
        assert not DataDirectory.exists(tmp_path / "new")

        given = {"words": ben.phrase, "card": invite, "name": "new laptop", "passphrase": "correct horse"}
        status, made = new.ask("POST", f"{STEPS}/recovery", given)
        assert (status, made["admitted"], "incomplete" in made) == (201, True, False)
        assert new.ask("GET", "/api/v1/files/note") == (200, b"hello")
        assert new.ask("GET", "/api/v1/to-do")[1]["words_tried"]
