"""A recovery that lacks a catalog of which it knows delivers the rest, and fails, in each frontend."""

from __future__ import annotations

import pytest

import capsa
from capsa.errors import IncompleteError
from capsa.frontends.cli.exits import Exit
from tests.frontends.cli.commands.people import people
from tests.frontends.cli.commands.target_owner import ann
from tests.frontends.cli.inprocess import run
from tests.frontends.http.websites import website
from tests.releases.capsas import until

__all__ = ["ann", "people"]


@pytest.fixture
def laptop(people):
    return people("laptop")


@pytest.fixture
def desktop(people, laptop):
    """A desktop whose disk lacks the catalog of the owner's laptop, which the desktop has seen. Both are off."""
    desktop = people("desktop").init("--copies", "0").up()
    laptop.words = desktop.words
    laptop.recover_from(desktop, "--name", "laptop")
    with capsa.Client(laptop.up().home) as client:
        client.write("note", b"from the laptop")
    until(lambda: desktop("ls").documents, "the desktop to list the laptop's file")
    laptop.stop()
    desktop.back_up("--to", desktop.usb)
    desktop.stop()
    return desktop


@pytest.mark.safety
def test_a_recovery_that_lacks_a_known_catalog_delivers_the_rest_and_fails(desktop, tmp_path):
    with pytest.raises(IncompleteError, match="newest catalog from laptop was not found"):
        capsa.recover(desktop.words.read_text(), home=tmp_path / "new", source=desktop.usb)
    with capsa.Client(tmp_path / "new", on_incomplete=lambda error: None) as client:
        assert client.read("docs/note") == b"day 1"

    desktop.lose_computer()
    found = desktop.recover("--from", desktop.usb, code=Exit.INTEGRITY).last
    assert (found["complete"], found["files"] > 0) == (False, True)


@pytest.mark.safety
def test_reads_fail_after_an_incomplete_recovery_until_the_computer_is_revoked_and_the_loss_acknowledged(desktop):
    desktop.lose_computer()
    desktop.recover("--from", desktop.usb, code=Exit.INTEGRITY)
    with capsa.Client(desktop.home) as client:
        with pytest.raises(IncompleteError, match="newest catalog from laptop"):
            client.read("docs/note")
        client.write("new", b"new")
        with pytest.raises(IncompleteError, match="newest catalog from laptop"):
            client.remove("new")
    assert "catalog from laptop" in str(run(desktop.home, "status").documents)

    desktop("revoke", "laptop", "--yes")
    assert "revoked computer laptop may be missing" in str(run(desktop.home, "status").documents)
    again = "recover", "--from", str(desktop.usb), "--phrase-file", str(desktop.words), "--no-passphrase"
    assert run(desktop.home, *again).code == Exit.INTEGRITY
    assert desktop("acknowledge", "--lost-catalogs").last["lost_catalogs"] == ["laptop"]
    assert "may be missing" not in str(run(desktop.home, "status").documents)
    assert run(desktop.home, *again).code == Exit.DONE
    with capsa.Client(desktop.home) as client:
        assert client.read("docs/note") == b"day 1"


@pytest.mark.full
def test_a_program_that_accepts_an_incomplete_recovery_gets_its_result(desktop, tmp_path):
    told, words = [], desktop.words.read_text()
    found = capsa.recover(words, home=tmp_path / "new", source=desktop.usb, on_incomplete=told.append)
    assert (found.complete, len(told)) == (False, 1)


@pytest.mark.full
def test_the_web_ui_reports_an_incomplete_recovery_and_starts_the_node(desktop, tmp_path):
    with website(tmp_path / "new") as site:
        site.log_in()
        given = {"words": desktop.words.read_text(), "source": {"place": str(desktop.usb)}}
        _, made = site.ask("POST", "/api/v1/first-steps/recovery", given)
        assert made["incomplete"]
        assert "newest catalog from laptop was not found" in " ".join(made["notes"])
        assert site.ask("GET", "/api/v1/files/docs/note") == (200, b"day 1")


@pytest.mark.full
def test_joining_with_a_kit_fails_until_a_known_catalog_is_found(desktop, laptop, tmp_path):
    desktop("kit", "--format", "text", "-o", tmp_path / "kit")
    desktop.lose_computer()
    desktop.recover("--from", desktop.usb, code=Exit.INTEGRITY)
    join = "join", "--kit", str(tmp_path / "kit"), desktop.up()("card").last["card"]
    assert run(tmp_path / "third", *join).code == Exit.INTEGRITY
    with capsa.Client(laptop.up().home) as client:
        client.use_card(join[-1])
    assert run(tmp_path / "third", *join).code == Exit.DONE


@pytest.mark.safety
def test_a_recovery_does_not_miss_the_catalog_of_a_replaced_computer_that_was_merged(ann):
    ann.backup("--to", ann.usb)
    ann.recover(ann.usb, "--name", "second", "--replaces", "Ann")
    ann("resume", "docs", "--anyway", "--folder", ann.docs)
    (ann.docs / "note").write_text("second")
    ann.backup()
    found = ann.recover(ann.usb).last
    assert found["complete"]
    assert "catalog" not in " ".join(found["warnings"])


@pytest.mark.safety
def test_a_recovery_is_complete_if_the_last_commit_has_merged_the_catalog_of_a_replaced_computer(ann):
    ann.backup("--to", ann.usb)
    ann.recover(ann.usb, "--name", "second", "--replaces", "Ann")
    # This makes one commit, which stores the list of targets.
    ann("target", "sync")
    assert ann.recover(ann.usb).last["complete"]


@pytest.mark.full
def test_a_recovery_that_merely_cannot_ask_a_member_succeeds_and_names_that_member(people):
    ben = people("Ben").init("--copies", "1").up()
    people("Cleo").join_as_new_member(ben)
    owner = people("Ann").join_as_new_member(ben)
    owner.back_up()
    owner.lose_computer()
    assert "Cleo" in " ".join(owner.recover_from(ben).last["warnings"])
