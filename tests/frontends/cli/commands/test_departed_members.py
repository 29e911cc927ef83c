"""What the member who stays is told, and can do, after a friend has left the network."""

from __future__ import annotations

import pytest

from capsa.frontends.cli.exits import Exit
from tests.frontends.cli.commands.people import people
from tests.frontends.cli.commands.target_owner import days
from tests.frontends.cli.terminals import AtTerminal
from tests.releases.capsas import until

__all__ = ["days", "people"]
pytestmark = pytest.mark.full


def befriend(people, **options):
    """Return the founder Ann and the member Ben, whose nodes both run. The `options` are for Ben."""
    ann = people("Ann").init("--copies", "1").up()
    ben = people("Ben", **options).join_as_new_member(ann).up()
    until(lambda: ann("copies").last["reachable"] and ben("copies").last["reachable"], "both nodes to meet")
    return ann, ben


def files_of(person):
    return person("status").last["files"]


def shown_by(person, *words, answer=None):
    """Run a command at a terminal, answer its question if one is expected, and return what it showed on one line."""
    with AtTerminal(person.home, *words) as terminal:
        if answer is not None:
            terminal.expect("[y/N]")
            terminal.type(answer)
        assert terminal.end() == 0, terminal.shown
    return " ".join(terminal.shown.split())


@pytest.mark.safety
def test_last_copies_that_a_friend_took_along_are_named_and_can_be_rescued(people):
    ann, ben = befriend(people, passphrase="a long enough passphrase")
    ben.back_up("--local-copy", "no")
    ben.wait_for_copies()
    card = ben("card").last["card"]
    ann("leave", "--alone", "--now", "--yes")

    verified = ben("verify", code=Exit.INTEGRITY).stderr
    assert "ask Ann to stop capsa" in verified
    assert "forget" not in verified
    files = files_of(ben)
    assert files["sentence"].startswith("Ann left the network on ")
    assert "for about 30 days" in files["sentence"]
    assert "could not be found" in files["sentence"]
    assert "capsa recover --kit KIT --from DIR" in files["advice"]
    assert "forget" not in files["advice"]
    assert "Ann left the network on " in str(ben("doctor", code=None).documents)

    refusal = ben.recover("-", "--from", ann.home, stdin=card, code=None).last["error"]
    assert refusal["hint"] == "Stop that node, and try again."
    ann.stop()
    # Without a passphrase, the recovery leaves the keys as they are, so that the status cannot count the files.
    passphrase, ben.passphrase = ben.passphrase, ""
    ben.recover("-", "--from", ann.home, stdin=card)

    assert files_of(ben)["sentence"].startswith("Only on this computer: your 2 files.")
    ben.passphrase = passphrase
    ben.check_backups()


def test_departure_of_the_only_friend_is_shown_in_the_members_and_for_a_month_in_the_status(people, days):
    ann, ben = befriend(people)
    ann.back_up("--to", ann.usb)
    assert [member["left"] for member in ann("members").last["members"]] == [None, None]

    ben("leave", "--alone", "--now", "--yes")

    ann("target", "sync")
    assert [bool(member["left"]) for member in ann("members").last["members"]] == [False, True]
    assert "; no computer" in shown_by(ann, "members")
    files = files_of(ann)
    assert files["safety"] == "safe"
    assert "Ben left the network on " in files["sentence"]
    ann.stop()
    days(31)
    assert "Ben" not in files_of(ann)["sentence"]


@pytest.mark.safety
def test_founder_who_has_left_can_be_evicted_but_her_last_copies_stay(people):
    ann, ben = befriend(people)
    ann.back_up()
    ann.wait_for_copies()
    founder = ben("members").last["members"][0]
    ann("leave", "--alone", "--now", "--yes")

    for name in ("ann", founder["owner"][:12], founder["devices"][0]["node"][:12]):
        assert [one["owner"] for one in ben("evict", name).last["owners"]] == [founder["owner"]]
        assert ben("evict", "--undo", name).last["owners"] == []
    ben("evict", "nobody", code=Exit.NOT_FOUND)
    ben("evict", "Ann")

    until(lambda: ben("evict").last["owners"][0]["stuck"], "the node to try to move the data")
    assert ben("evict").last["owners"][0]["last"] > 150_000
    assert "capsa leave --alone" in shown_by(ben, "evict")
    ben("leave", "--alone", "--now", "--yes")
    assert [one["owner"] for one in ben("evict", founder["owner"][:12]).last["owners"]] == [founder["owner"]]


def test_data_of_an_evicted_member_who_has_left_moves_to_other_members(people):
    ann, ben = befriend(people)
    ben.back_up()
    ben.wait_for_copies()
    ben("leave", "--alone", "--now", "--yes")
    ann("evict", "Ben")
    assert "capsa revoke " in shown_by(ann, "evict")
    # Two further computers are needed, because one of them has to make up for the copy on Ben's computer.
    for name in ("Cleo", "Dora"):
        people(name).join_as_new_member(ann).up()

    # Outdated pages of the catalog stay in the bin.
    until(lambda: ann("evict", "Ben").last["owners"][0]["left"] < 10_000, "the data to move")


def test_member_who_leaves_at_once_is_told_of_the_friends_copies_and_not_to_delete_what_the_targets_need(people):
    ann, ben = befriend(people)
    ben.back_up("--to", ben.usb)
    ann.back_up()
    ann.wait_for_copies()
    ben.wait_for_copies()

    question, result = shown_by(ben, "leave", "--now", answer="y").split("[y/N]")

    assert "kB for Ann, perhaps the only remote copies" in question
    assert "This computer has left the network." in result
    assert "1 B" not in result
    assert "can be deleted" not in result
    assert "capsa leave --alone" in files_of(ben)["advice"]


def test_revocation_waits_for_another_node_only_if_there_is_one(people):
    ann, ben = befriend(people)
    people("Cleo").join_as_new_member(ann)
    ben.stop()

    assert "No other node was reached" in ann("revoke", "Cleo", "--yes", "--now").stderr
    assert "No other node was reached" not in ann("revoke", "Ben", "--yes", "--now").stderr
