"""The people of a network: one is removed, a computer is reported as stolen, and another one is away."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import expect

from capsa.frontends.cli.demo.processes import NodeProcess, run_well
from tests.browser.conftest import check_accessible
from tests.frontends.http.conftest import Site
from tests.node.network import noise

pytestmark = pytest.mark.big


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    """Ann's, who has a laptop as well, in a network with Ben."""
    with ExitStack() as stack:

        def start(home: Path) -> NodeProcess:
            options = ("--listen", "tcp://127.0.0.1:0", "--http", "127.0.0.1:0")
            return stack.enter_context(NodeProcess.started(home, *options))

        ann, kit = tmp_path / "ann", tmp_path / "kit.txt"
        run_well(ann, "init", "--no-passphrase", "--name", "Ann")
        node = start(ann)
        invite = run_well(ann, "invite").last["invite"]
        run_well(tmp_path / "ben", "join", "--no-passphrase", "--name", "Ben", stdin=invite.encode())
        start(tmp_path / "ben")
        run_well(ann, "kit", "--output", str(kit))
        run_well(tmp_path / "laptop", "recover", "--no-passphrase", "--name", "laptop", "--kit", str(kit))
        start(tmp_path / "laptop")
        yield Site(ann, str(node.http))


def test_a_person_is_removed_and_a_computer_shut_out(site: Site, open_page: Any) -> None:
    page = open_page("#/network/")
    people = page.get_by_role("region", name="People")
    expect(people).to_contain_text("invited by you")
    expect(people).to_contain_text("laptop")

    people.get_by_role("button", name="It was lost or stolen …: laptop").press("Enter")
    asked = page.get_by_role("dialog", name="Was “laptop” lost or stolen?")
    expect(asked).to_contain_text("This cannot be undone.")
    check_accessible(page)
    asked.get_by_role("button", name="Cancel").press("Enter")
    expect(people).to_contain_text("laptop")
    people.get_by_role("button", name="It was lost or stolen …: laptop").click()
    asked.get_by_role("button", name="Revoke it").click()
    told = page.get_by_role("dialog", name="It is revoked")
    expect(told).to_contain_text("Pretend to be you")
    check_accessible(page)
    told.get_by_role("button", name="Done").click()
    expect(people).not_to_contain_text("laptop")

    people.get_by_role("button", name="Remove from the network …: Ben").click()
    asked = page.get_by_role("dialog", name="Remove Ben from the network?")
    expect(asked).to_contain_text("Ben can only come back as a new member")
    check_accessible(page)
    asked.get_by_role("button", name="Remove Ben").click()
    expect(people).not_to_contain_text("Ben")
    expect(people.get_by_role("heading", name="People")).to_be_focused()
    past = site.call("GET", "/members?revoked=true").json["members"]
    assert [(one["name"], one["revoked"]) for one in past] == [("Ann", False), ("Ben", True)]
    assert [one["state"] for one in past[0]["devices"]] == ["alive", "revoked"]


def test_last_copies_are_named_before_a_person_is_removed(site: Site, open_page: Any, tmp_path: Path) -> None:
    run_well(site.home, "revoke", "laptop", "--yes")
    run_well(site.home, "put", "-", "--as", "<b>film", "--copies", "0", stdin=noise(300_000))
    run_well(site.home, "offload", "<b>film")
    page = open_page("#/network/")
    page.get_by_role("button", name="Remove from the network …: Ben").click()
    asked = page.get_by_role("dialog", name="Remove Ben from the network?")
    expect(asked).to_contain_text("Among them: <b>film.")
    expect(asked).to_contain_text("will be fetched to this computer first")
    check_accessible(page)
    run_well(tmp_path / "ben", "stop")
    asked.get_by_role("button", name="Remove Ben").click()
    expect(asked).to_contain_text("Nothing was revoked", timeout=60_000)
    expect(asked).to_contain_text("will be lost for good", timeout=60_000)
    asked.get_by_role("button", name="Remove Ben, even if files are lost").click()
    expect(page.get_by_text("Ben is removed. No copy left: 1 file of yours.")).to_be_visible(timeout=60_000)


def test_a_computer_is_away(site: Site, open_page: Any) -> None:
    page = open_page("#/network/")
    people = page.get_by_role("region", name="People")
    people.get_by_role("button", name="It will be away until …: this computer").click()
    asked = page.get_by_role("dialog", name="This computer will be away")
    check_accessible(page)
    asked.get_by_label("It is back on").press("Enter")
    expect(people).to_contain_text("This computeraway until")
    assert site.call("GET", "/absence").json["until"]
    people.get_by_role("button", name="Change …: until when this computer is away").click()
    asked.get_by_role("button", name="It is not away").click()
    expect(people).to_contain_text("This computeronline")
    check_accessible(page)
