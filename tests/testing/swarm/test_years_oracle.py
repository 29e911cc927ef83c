"""The oracle of the workload of years accepts rare outcomes that the manual allows. Each story runs step by step."""

from __future__ import annotations

import asyncio
import random
from unittest import mock

import pytest

from capsa.api.backup.command import backup
from capsa.api.files.remove import remove
from capsa.client.catalog.versions import version_id
from capsa.testing.swarm.contents import content
from capsa.testing.swarm.ledger import PutStatus
from capsa.testing.swarm.violations import ViolationError
from capsa.testing.swarm.years.backups import Backups
from capsa.testing.swarm.years.book import Book
from capsa.testing.swarm.years.cast import HEARD_SECONDS, Cast, Command
from capsa.testing.swarm.years.files import Files
from capsa.testing.swarm.years.health_checks import HealthChecks
from capsa.testing.swarm.years.life import live_years
from capsa.testing.swarm.years.plans import YearsPlan
from capsa.testing.swarm.years.troubles import Troubles

pytestmark = pytest.mark.full


def play(steps, *, desks=("home",), friends=("ben",)):
    """Run the steps in a network in which each friend holds a copy, and check that no invariant is violated."""

    class Life:
        def __init__(self, world, plan, scratch, reached, done):
            self.cast = Cast(world, plan, scratch, reached)
            self.story = self.cast.story

        async def live(self):
            cast, book = self.cast, Book(self.cast)
            await cast.gather()
            await steps(cast, book, Troubles(cast, book, HealthChecks(cast, book)), random.Random(1))

    account = live_years(YearsPlan(1, len(friends), desks, friends, one_folder=True, acts=()), Life)
    assert not account.invariant, account.found


def test_a_removed_file_may_be_listed_on_a_former_members_disk_once_its_removal_is_lost():
    async def steps(cast, book, troubles, chance):
        files = Files(cast, book)
        assert await files.put(Command("home1"), chance)
        await asyncio.sleep(HEARD_SECONDS)
        await cast.cut_power("cat")
        assert await troubles.revoke_one(Command("home1"), "cat")
        [put] = book.ledger.puts(path := book.ledger.paths[0])
        with mock.patch.object(chance, "sample", return_value=[path]):
            assert await files.remove(Command("home1"), chance)
        await troubles.lose(Command("home1"), chance)
        assert put.status is PutStatus.REMOVED, "ben still has the removal"
        assert await troubles.wipe(Command("ben"), chance)
        assert cast.look(["ben", "cat"]).view(path).current
        book.check()

    play(steps, friends=("ben", "cat"))


def test_an_unchanged_file_may_rely_on_a_lost_computer_until_that_is_revoked():
    async def steps(cast, book, troubles, chance):
        def report_unchanged():
            book.acknowledge_unchanged(path, book.begin_put("home2", path, book.ledger.puts(path)[0].content))

        assert await Files(cast, book).put(Command("home1"), chance)
        await asyncio.sleep(HEARD_SECONDS)
        path = book.ledger.paths[0]
        await troubles.lose(Command("home1"), chance)
        assert await troubles.recover("home")
        assert await troubles.wipe(Command("ben"), chance)
        report_unchanged()
        book.check()
        assert await troubles.revoke_one(Command("home2"), "home1")
        report_unchanged()
        with pytest.raises(ViolationError, match="has lost"):
            book.check()

    play(steps)


def test_a_mirror_may_keep_a_file_whose_version_from_another_computer_is_removed_during_the_backup():
    async def steps(cast, book, troubles, chance):
        async def back_up_and_remove(connection, *arguments):
            summary = await backup(connection, *arguments)
            _, theirs = cast.look(cast.members).view(stored_path).versions
            await remove(connection, stored_path, version=version_id(theirs), recursive=False, expected=None)
            return summary

        backups, stored_path = Backups(cast, book), "kanarie/kanarie 0"
        for number, home in enumerate(("work1", "home1")):
            (path := backups.folder(home).path).mkdir(parents=True)
            for name in ("kanarie 0", "kanarie 1"):
                (path / name).write_bytes(content(number, 700))
            assert await backups.by_hand(Command(home), chance, change=False)
            await asyncio.sleep(HEARD_SECONDS)
        (path / "kanarie 0").unlink()
        backups.folder("home1").deleted.add(stored_path)
        with mock.patch("capsa.testing.swarm.years.backups.backup", back_up_and_remove):
            assert await backups.by_hand(Command("home1"), chance, change=False)
        assert [one.dot.device for one in cast.look(cast.members).view(stored_path).versions] == [cast.node("home1")]

    play(steps, desks=("home", "work"))
