"""`recover --from` counts the files and finds the missing ones in one walk, and a first restore clears no records."""

from __future__ import annotations

import asyncio
import shutil

import pytest

from capsa.api.home import create
from capsa.client.claim.journal import Journal
from capsa.client.needs import missing
from capsa.client.needs.walk import NeededData
from capsa.errors import UnreachableError
from capsa.frontends.cli.exits import Exit
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import ann, film
from tests.frontends.cli.inprocess import run

__all__ = ["ann"]
pytestmark = pytest.mark.full


def recover_locked(ann, disk):
    """Recover into a new data directory whose keys have a passphrase, and return the outcome."""
    shutil.rmtree(ann.home)
    words = "recover", "--json", "--from", str(disk), "--phrase-file", str(ann.folder / "words")
    return run(ann.home, *words, environment={"CAPSA_PASSPHRASE": "a long test phrase"})


def count_calls(monkeypatch, owner, name):
    calls, real = [], getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *arguments: calls.append(arguments) or real(*arguments))
    return calls


def test_one_walk_leaves_a_count_and_asks_about_each_pack_once(ann, monkeypatch):
    write(ann.docs, {f"many/{number}": str(number) for number in range(100)})
    ann.backup("--to", ann.usb)
    walks = count_calls(monkeypatch, NeededData, "in_catalog")
    questions = count_calls(monkeypatch, missing, "_find_unreadable")
    assert recover_locked(ann, ann.usb).last["complete"]
    assert len(walks) == 1
    assert 0 < sum(len(versions) for _, _, versions in questions) < 10
    assert ann("status").last["health"] == "ok"


@pytest.mark.parametrize("count_seconds", [20.0, 0.0], ids=["with the count", "after the count has timed out"])
def test_missing_files_and_their_snapshots_are_named(ann, monkeypatch, count_seconds):
    write(ann.docs, {"old": film("old")})
    first = ann.backup("--to", ann.usb, "--local-copy", "no").last["snapshot"]["id"]
    ann.unplug(ann.usb)
    (ann.docs / "old").unlink()
    ann.backup("--to", second := ann.disk("second"), "--local-copy", "no")
    monkeypatch.setattr(create, "_COUNT_SECONDS", count_seconds)
    found = recover_locked(ann, second)
    assert (found.code, found.last["complete"], found.last["damaged_snapshots"]) == (Exit.INTEGRITY, False, [first])


def test_a_search_that_fails_is_no_success_and_spares_the_count(ann, monkeypatch):
    async def fail(link, contents, versions):
        raise UnreachableError("Nobody answers.")

    ann.backup("--to", ann.usb)
    monkeypatch.setattr(missing, "_find_unreadable", fail)
    assert not recover_locked(ann, ann.usb).last["complete"]
    assert ann("status").last["health"] == "ok"


async def test_the_search_does_not_use_up_the_time_of_the_count(monkeypatch):
    deadlines = []

    async def note_deadline(link, contents, versions):
        deadlines.append(deadline.when())
        return []

    monkeypatch.setattr(missing, "_find_unreadable", note_deadline)
    async with asyncio.timeout(3600) as deadline:
        before = deadline.when()
        await missing.MissingSearch(None, None, deadline).add([])
        assert deadlines == [None] and deadline.when() >= before


def test_only_a_journal_with_records_is_cleared_before_a_restore(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    ann.recover(ann.usb)
    cleared = count_calls(monkeypatch, Journal, "forget_origins")
    assert ann.restored() == read(ann.docs) and not cleared
    assert ann.restored() == read(ann.docs) and cleared
