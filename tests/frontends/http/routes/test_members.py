"""Who is a member, ending that, and the absence of this computer."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.frontends.http.conftest import Site

pytestmark = pytest.mark.steady


def test_members_are_listed_as_by_the_command(site: Site) -> None:
    told = site.call("GET", "/members").json["members"]
    assert [(one["name"], one["inviter"], len(one["devices"])) for one in told] == [("Ann", None, 1)]
    printed = run_well(site.home, "members").last["members"]
    assert told[0].keys() == printed[0].keys()
    assert told[0]["devices"][0].keys() == printed[0]["devices"][0].keys()


def test_only_what_a_whole_id_names_is_revoked(site: Site) -> None:
    [ann] = site.call("GET", "/members").json["members"]
    for path, more in (("", {"devices": []}), ("/preview", {})):
        for name in ("Ann", ann["owner"][:12], "", None):
            assert site.call("POST", f"/revocations{path}", {"id": name, **more}).status == 400
        assert site.call("POST", f"/revocations{path}", {"id": "a" * 52, **more}).status == 404
        refused = site.call("POST", f"/revocations{path}", {"id": ann["owner"], **more})
        assert (refused.status, refused.json["title"]) == (409, "You cannot revoke yourself.")
    assert site.call("POST", "/revocations", {"id": ann["owner"]}).status == 400


def test_an_absence_is_announced_and_ended(site: Site) -> None:
    assert site.call("GET", "/absence").json["until"] is None
    until = site.call("PUT", "/absence", {"until": "3w"}).json["until"]
    assert site.call("GET", "/absence").json["until"] == until
    assert site.call("GET", "/peers").json["nodes"][0]["away_until"] == until
    assert site.call("DELETE", "/absence").json["until"] is None
    for wrong in ("", " ", "1999-01-01", "9000-01-01", "soon"):
        assert site.call("PUT", "/absence", {"until": wrong}).status == 400
    assert site.call("GET", "/absence").json["until"] is None


@pytest.fixture
def founder(tmp_path: Path) -> Iterator[Site]:
    """Ann's site, in a network with Ben."""
    with ExitStack() as stack:

        def start(home: Path) -> NodeProcess:
            options = ("--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0")
            return stack.enter_context(NodeProcess.started(home, *options))

        run_well(tmp_path / "ann", "init", "--no-passphrase", "--name", "Ann")
        node = start(tmp_path / "ann")
        invite = run_well(tmp_path / "ann", "invite").last["invite"]
        run_well(tmp_path / "ben", "join", "--no-passphrase", "--name", "Ben", stdin=invite.encode())
        start(tmp_path / "ben")
        yield Site(tmp_path / "ann", str(node.http))


@pytest.mark.full
def test_a_member_is_revoked_once_all_who_leave_were_shown(founder: Site) -> None:
    ann, ben = founder.call("GET", "/members").json["members"]
    assert ben["inviter"] == ann["owner"]
    shown = founder.call("POST", "/revocations/preview", {"id": ben["owner"]}).json
    assert (shown["name"], shown["told"], shown["secret"]) == ("Ben", None, None)

    devices = [one["node"] for one in shown["devices"]]
    for status, more in ((409, {"devices": []}), (400, {"devices": devices, "stolen": True})):
        assert founder.call("POST", "/revocations", {"id": ben["owner"], **more}).status == status
        assert len(founder.call("GET", "/members").json["members"]) == 2
    assert founder.call("POST", "/revocations", {"id": ben["owner"], "devices": devices}).json["changed"]
    assert [one["name"] for one in founder.call("GET", "/members").json["members"]] == ["Ann"]
    past = founder.call("GET", "/members?revoked=true").json["members"]
    assert [one["revoked"] for one in past] == [False, True]
