"""`capsa leave --alone`: a member goes on with its own disks, and loses nothing without consent."""

from __future__ import annotations

import asyncio
import re
import shutil

import pytest

from capsa.frontends.cli.exits import Exit
from capsa.frontends.cli.network_change import going_alone
from tests.frontends.cli.commands.people import people
from tests.frontends.cli.commands.target_owner import days
from tests.frontends.cli.terminals import AtTerminal
from tests.releases.capsas import TODAY_IN_PROCESSES, until

__all__ = ["days", "people"]
pytestmark = pytest.mark.full


@pytest.fixture
def ann(people):
    return people("Ann").init("--copies", "1").up()


@pytest.fixture
def ben(people, ann):
    ben = people("Ben").join_as_new_member(ann)
    ben.back_up("--to", ben.usb)
    return ben


def check_goes_on_alone(person):
    assert len(person("members").last["members"]) == 1
    person.back_up(code=Exit.DONE)
    person.check_is_green()
    person.lose_computer()
    person.recover("--from", person.usb)
    person.check_backups()


def let_hold(holder, owner):
    """Have `holder` store a backup of `owner`, whose other copy is on its own computer."""
    holder.up()
    until(lambda: owner("copies").last["reachable"], "the holder to be known")
    owner.back_up()
    owner.wait_for_copies()
    holder.stop()


@pytest.mark.safety
def test_member_whose_founder_is_gone_is_offered_to_go_on_alone_and_gets_a_green_status(ann, ben, days):
    ann.stop()
    days(10)
    assert "leave --alone" not in ben("status").last["files"]["advice"]
    days(390)
    ben.back_up(code=Exit.FEWER_COPIES)
    advice = ben("status").last["files"]["advice"]
    assert "capsa leave --alone" in advice
    assert "revoke" not in advice

    left = ben("leave", "--alone", "--yes").last

    assert (left["left"], left["told"], left["held"], left["loss"]["safe"]) == (True, 0, [], True)
    check_goes_on_alone(ben)


def test_members_learn_that_the_computer_has_left_and_cannot_be_joined_again(ann, ben):
    assert ben("leave", "--alone", "--yes").last["told"] == 1

    assert [node["name"] for node in ann("peers").last["nodes"]] == ["Ann"]
    assert "You have left this network" in ben.refused("join", "--yes", stdin=ann.invite())
    assert "only member" in ben.refused("leave", "--alone", "--yes")
    check_goes_on_alone(ben)


def test_former_friends_find_together_again_in_the_other_ones_network(ann, ben):
    ann.back_up("--to", ann.usb)
    ben("leave", "--alone", "--yes")

    ann("leave", "--alone", "--yes", "--now")
    ann.join(ben.up())

    ann.wait_for_copies()
    ann.lose_computer()
    ann.recover_from(ben)
    ann.check_backups()


@pytest.mark.parametrize("how", ["left", "was revoked"])
def test_somebody_who_is_no_member_any_more_goes_on_alone(ann, ben, how):
    if how == "left":
        assert "Leaving ends this computer's backups to usb" in ben.up()("leave", "--yes").stderr
    else:
        ann("revoke", "Ben", "--yes")

    ben("leave", "--alone", "--yes")

    check_goes_on_alone(ben)


def test_a_computer_that_has_left_without_its_data_is_told_how_to_get_it(ann, people):
    ben = people("Ben").join_as_new_member(ann).up()
    until(lambda: ben("copies").last["reachable"], "Ann to be known")
    ben.back_up("--local-copy", "no")
    ben.wait_for_copies()
    ben("leave", "--yes")

    refusal = ben.refused("leave", "--alone", "--yes")

    assert "no longer in the network" in refusal and "capsa recover" in refusal


@pytest.mark.safety
def test_data_that_only_the_friend_has_is_fetched_first_or_needs_consent(ann, people):
    ben = people("Ben").join_as_new_member(ann)
    ben.back_up()
    ben.lose_computer()
    ben.recover_from(ann, "--replaces", "Ben")
    address = ann.node.listen[0]
    ann.stop()

    refusal = ben.refused("leave", "--alone", "--yes")
    assert "docs/films/1" in refusal
    assert "--now" in refusal

    ann.node = ann.capsa.up(ann.home, listen=address)
    ben("leave", "--alone", "--yes")
    ann.stop()
    ben.check_backups()


@pytest.mark.safety
def test_data_that_only_an_absent_disk_has_needs_consent(ann, people):
    ben = people("Ben").join_as_new_member(ann)
    ben.back_up("--to", ben.usb, "--local-copy", "no")
    ann.stop()
    plug_in = ben.unplug(ben.usb)

    ben.refused("leave", "--alone", "--yes")

    plug_in()
    ben("leave", "--alone", "--yes")
    check_goes_on_alone(ben)


@pytest.mark.safety
def test_last_copies_of_a_friend_need_consent_and_stay_recoverable_for_the_period_of_the_bin(ann, ben, days):
    let_hold(ben, ann)
    card = ann("card").last["card"]
    ann.lose_computer()

    assert "for Ann" in ben.refused("leave", "--alone", "--yes")
    [held] = ben("leave", "--alone", "--yes", "--now").last["held"]
    assert held["name"] == "Ann"

    days(29)
    ben.back_up()
    ann.recover("-", "--from", ben.home, stdin=card)
    ann.check_backups()
    for _ in range(3):
        days(31)
        ben.back_up()
    assert ben("balance").last["kept_for"] == 0


def test_copies_of_the_others_are_handed_over(ann, ben, people):
    let_hold(ben, ann)
    cleo = people("Cleo").join_as_new_member(ann).up()
    ben.up()("target", "remove", "usb", "--force")
    ben.back_up("--local-copy", "no")

    left = ben("leave", "--alone", "--yes").last

    assert (left["held"], left["told"]) == ([], 1)
    ben.check_backups()
    ann.lose_computer()
    ann.recover_from(cleo)
    ann.check_backups()


def test_terminal_asks_again_about_what_is_affected_and_no_keeps_the_member_as_it_was(ann, ben):
    let_hold(ben, ann)
    address = ann.node.listen[0]
    ann.stop()

    with AtTerminal(ben.home, "leave", "--alone") as terminal:
        terminal.expect("go on alone? [y/N]")
        terminal.type("y")
        terminal.expect("for Ann")
        terminal.expect("Leave all the same? [y/N]")
        terminal.type("n")
        assert terminal.end() == Exit.REFUSED

    ann.node = ann.capsa.up(ann.home, listen=address)
    let_hold(ben, ann)


def test_member_who_replaced_a_lost_computer_goes_on_alone(ann, ben):
    ben.lose_computer()
    ben.recover_from(ann, "--replaces", "Ben")
    ben.back_up("--to", ben.usb)

    ben("leave", "--alone", "--yes")

    ann.stop()
    check_goes_on_alone(ben)


@pytest.mark.safety
def test_store_that_has_lost_its_segments_is_refused_until_they_are_fetched_from_the_disk(ann, ben):
    ann.stop()
    for lost in [*ben.home.glob("store/segments/*"), *ben.home.glob("store/index.db*")]:
        lost.unlink()

    assert "capsa recover --from DISK" in ben.refused("leave", "--alone", "--yes", "--now")

    ben.recover("--from", ben.usb, code=None)
    ben("leave", "--alone", "--yes")
    check_goes_on_alone(ben)


def test_keys_stay_unlocked_although_the_node_restarts(ann, people):
    ben = people("Ben", passphrase="a long passphrase").join_as_new_member(ann).up()
    ben("unlock")
    ben.passphrase = ""

    ben("leave", "--alone", "--yes")

    ben.back_up("--to", ben.usb, code=Exit.DONE)


@pytest.mark.safety
def test_data_directory_that_was_put_back_from_an_image_goes_on_alone_without_the_founder(ann, ben):
    ann.stop()
    image = shutil.copytree(ben.home, ben.folder / "image")
    ben.back_up(code=Exit.FEWER_COPIES)
    ben.lose_computer()
    image.rename(ben.home)
    ben.back_up(code=Exit.FEWER_COPIES)

    ben("leave", "--alone", "--yes")

    check_goes_on_alone(ben)


@pytest.mark.safety
def test_backup_without_a_local_copy_between_the_check_and_the_change_is_fetched_too(ann, people, monkeypatch):
    ben = people("Ben").join_as_new_member(ann).up()
    until(lambda: ben("copies").last["reachable"], "Ann to be known")
    ben.back_up("--local-copy", "no")
    ben.wait_for_copies()
    real, is_backup_due = going_alone.change_network, [True]

    async def change_after_a_backup(*arguments, **named):
        if is_backup_due:
            is_backup_due.clear()
            ben.capsa = TODAY_IN_PROCESSES
            await asyncio.to_thread(ben.back_up, code=Exit.DONE)
        await real(*arguments, **named)

    monkeypatch.setattr(going_alone, "change_network", change_after_a_backup)

    ben("leave", "--alone", "--yes")

    ann.stop()
    assert len(ben.backups) == 2
    ben.check_backups()


def test_somebody_who_loses_the_computer_after_the_founder_is_gone_resumes_the_backups_alone(ann, ben, people):
    ben.back_up("--daily", "03:00", "--keep-last", "10")
    ann.stop()
    ben.lose_computer()
    ben.recover("--from", ben.usb, "--name", "new laptop", code=None)
    advice = ben.refused("recover", "--replaces", "Ben", code=Exit.UNREACHABLE)
    [lost] = re.findall(r"capsa revoke (\w+)' and 'capsa leave --alone", advice)
    ben("revoke", lost, "--yes")
    ben("leave", "--alone", "--yes")

    ben("recover", "--replaces", "Ben")

    ben("resume", "docs")
    assert len(ben("backup", "--list").documents) == 1
    ben.back_up(code=Exit.DONE)
    ben.up().check_is_green()
    ben.stop()
    ben.join(people("Cleo").init("--copies", "1").up())
    ben.back_up()
    ben.check_backups_on(ben.usb)


def test_data_of_an_absent_disk_is_fetched_from_the_friend(ann, people):
    ben = people("Ben").join_as_new_member(ann)
    ben.back_up("--to", ben.usb, "--local-copy", "no")
    ben.unplug(ben.usb)

    assert "returns to your former network" in ben("leave", "--alone", "--yes").stderr

    ann.stop()
    ben.check_backups()


def test_recovery_from_the_former_friend_says_that_the_disk_may_be_newer(ann, ben):
    ben("leave", "--alone", "--yes")
    ben.lose_computer()

    assert "your disk has newer backups" in " ".join(ben.recover_from(ann).last["warnings"])
