"""A node that takes its share of the data gets all needed data, and nothing that was removed."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.files.bin import restore
from capsa.api.home.node_status import ask_status
from capsa.api.space.reclamation import plan_reclamation, reclaim
from capsa.client.scan.sources import Fingerprint
from capsa.core.backup.settings import DAY
from capsa.core.claims import make_release
from capsa.core.control.commands import EmptyBin, EndClaims
from capsa.core.health.space import Use
from capsa.node.copies.orphans import OrphanRepair
from capsa.node.store.refill import Refiller
from capsa.testing.world.inspection import lose_store
from capsa.testing.world.sources import START
from capsa.testing.world.world import simulate
from tests.scenarios.backups import LAST, Backups
from tests.scenarios.friends import QUICK
from tests.scenarios.household import Household, take_inventory
from tests.scenarios.removals import claim_of

pytestmark = pytest.mark.safety
FILM = 600_000
"""The size of the removed file. All other data together is much smaller."""
SETTLE_SECONDS = 120
"""Enough simulated time for a new node to take its share."""


@pytest.fixture
def tell(tmp_path):
    """Runs the function that it decorates in a household with these friends."""

    def run(*friends):
        def decorate(story):
            async def main(world):
                ann = Household(world, tmp_path, friends)
                await ann.grid.gather()
                await story(ann)

            simulate(main, 0)

        return decorate

    return run


async def store_and_remove_film(ann, **options):
    """Store a film and a note, whose claims are in one claim part, and remove the film."""
    await ann.store({"film": ann.world.rng.randbytes(FILM), "note": b"keep this"}, **options)
    await ann.remove("film")


async def stored_size(ann, name):
    """The bytes that a node stores once it has taken its share, including its bin."""
    await asyncio.sleep(SETTLE_SECONDS)
    return (await ann.status(name)).size_bytes


async def check_recovery_from(ann, holder):
    """A new computer of Ann gets all her files and snapshots from this holder alone."""
    for name in set(ann.grid.members) - {holder}:
        await ann.grid.cut_power(name)
    ann.add_computer("replacement", via=holder)
    await ann.grid.wait_connected("replacement", holder)
    await asyncio.sleep(SETTLE_SECONDS)
    assert await ann.at("replacement", take_inventory) == ann.now


def test_the_first_friend_gets_the_remaining_files_and_not_a_removed_one(tell):
    @tell()
    async def story(ann):
        await store_and_remove_film(ann)
        await ann.invite("ben")
        assert await stored_size(ann, "ben") < FILM / 2
        await check_recovery_from(ann, "ben")


def test_a_new_friend_gets_no_removed_file_from_a_disk_that_stands_in_for_the_local_copy(tell):
    @tell()
    async def story(ann):
        await ann.add(ann.usb)
        await ann.store({"film": ann.world.rng.randbytes(FILM)}, local_copy=False)
        await ann.put("photo", local_copy=False)
        await ann.update()
        await ann.remove("film")
        assert await stored_size(ann, "ann") < FILM / 2
        await ann.invite("ben")
        assert await stored_size(ann, "ben") < FILM / 2
        await check_recovery_from(ann, "ben")


def test_a_new_friend_gets_a_removed_file_that_a_snapshot_has_but_not_one_of_a_forgotten_snapshot(tell):
    @tell()
    async def story(ann):
        await ann.put("film", size=FILM)
        await ann.snapshot()
        await ann.remove("film")
        await ann.forget_snapshots()
        await ann.put("photo")
        await ann.snapshot()
        await ann.remove("photo")
        await ann.invite("ben")
        assert await stored_size(ann, "ben") < FILM / 2
        await check_recovery_from(ann, "ben")


@pytest.mark.parametrize("way", ["free deleted", "free older", "keep rules"])
def test_a_new_friend_gets_no_file_that_was_removed_from_the_backups(tmp_path, monkeypatch, way):
    monkeypatch.setattr(Fingerprint, "is_racy", lambda *_: False)

    async def main(world):
        net = Backups(world, tmp_path / "homes", "ann", 1, "")
        net.docs, net.shown = tmp_path / "docs", {}
        await net.grid.gather()
        net.write(letter=100)
        (net.docs / "film").write_bytes(world.rng.randbytes(2 * FILM))
        await net.back_up()
        if way == "free older":
            net.write(film=100)
        else:
            (net.docs / "film").unlink()
        if way == "keep rules":
            await net.back_up(forget=LAST)
        else:
            await net.back_up()
            plan = await net.at("ann", plan_reclamation, Use(way.removeprefix("free ")), "docs")
            assert await net.at("ann", reclaim, plan) == 0

        net.grid.add(net.grid.newcomer("ben", net.grid.invite(), via="ann"))
        net.grid.change("ben", timing=QUICK)
        await net.switch_on("ben")
        await net.grid.wait_replicated("ann", within=SETTLE_SECONDS)
        await asyncio.sleep(SETTLE_SECONDS)
        assert (await net.at("ben", lambda home: ask_status(home.link))).size_bytes < FILM

    simulate(main, 0)


def test_a_removed_file_stays_in_the_bin_and_reaches_the_new_friend_once_it_is_restored(tell):
    @tell()
    async def story(ann):
        await store_and_remove_film(ann)
        await ann.invite("ben")
        assert await stored_size(ann, "ben") < FILM / 2
        await ann.at("ann", restore, [("film",)])
        ann.history.append(ann.history[-2])
        assert await stored_size(ann, "ben") > FILM
        await check_recovery_from(ann, "ben")


def test_a_new_friend_gets_the_content_of_a_removed_file_that_was_stored_again(tell):
    @tell()
    async def story(ann):
        await store_and_remove_film(ann)
        await ann.store({"film": ann.history[-2].files["film"]})
        await ann.invite("ben")
        assert await stored_size(ann, "ben") > FILM
        await check_recovery_from(ann, "ben")


@pytest.mark.parametrize(("days_later", "is_sent"), [(0, True), (3, False)])
def test_a_new_friend_gets_a_released_file_for_as_long_as_it_is_retained(tell, monkeypatch, days_later, is_sent):
    """A thief with the owner's keys can release a retained file's claim."""
    # Repair by holders would also send the file, and so hide a fault of the refill.
    monkeypatch.setattr(OrphanRepair, "_scan", lambda repair: asyncio.sleep(0))

    @tell()
    async def story(ann):
        await ann.put("film", size=FILM, retain_until=int(START) + 2 * DAY)
        claim = await claim_of(ann.grid, "ann", "film")
        note = make_release(ann.grid.members["ann"].keys.signing, ann.grid.network, [claim])
        await ann.at("ann", lambda home: home.link.ask(EndClaims(note.signed)))
        ann.pass_days(days_later)
        await ann.invite("ben")
        assert (await stored_size(ann, "ben") > FILM) == is_sent


def test_a_new_friend_gets_nothing_from_the_bin_of_a_holder_while_the_owner_is_offline(tell):
    @tell("ben")
    async def story(ann):
        await store_and_remove_film(ann, copies=2, wait=True)
        assert await stored_size(ann, "ben") > FILM
        await ann.grid.cut_power("ann")
        await ann.invite("cat", via="ben")
        assert await stored_size(ann, "cat") < FILM / 2


def test_a_holder_that_has_missed_a_removal_does_not_pass_the_file_on_to_a_new_friend(tell):
    @tell("ben", "cat")
    async def story(ann):
        await ann.put("film", size=FILM, copies=3, wait=True)
        await ann.grid.cut_power("ben")
        await ann.remove("film")
        await asyncio.sleep(SETTLE_SECONDS)
        await ann.grid.cut_power("ann")
        ann.grid.start("ben")
        await ann.invite("dan", via="cat")
        assert await stored_size(ann, "dan") < FILM / 2


def test_a_new_friend_gets_no_file_whose_release_is_withheld_because_the_only_holder_is_offline(tell):
    @tell("ben")
    async def story(ann):
        await ann.store({"film": ann.world.rng.randbytes(FILM), "note": b"keep this"}, copies=2, wait=True)
        await ann.grid.cut_power("ben")
        await asyncio.sleep(SETTLE_SECONDS)
        await ann.remove("film")
        await ann.invite("cat")
        assert await stored_size(ann, "cat") < FILM / 2
        await check_recovery_from(ann, "cat")


@pytest.mark.parametrize("name", ["ann", "ben"])
def test_a_lost_store_is_refilled_without_the_removed_files_which_the_other_bin_still_restores(tell, name):
    @tell("ben")
    async def story(ann):
        await store_and_remove_film(ann, wait=True)
        await asyncio.sleep(SETTLE_SECONDS)
        await ann.grid.cut_power(name)
        lose_store(ann.grid.host(name))
        ann.grid.start(name)
        assert await stored_size(ann, name) < FILM / 2
        await ann.at("ann", restore, [("film",)])
        assert await ann.at("ann", take_inventory) == ann.history[-2]


def test_a_new_computer_of_the_owner_gets_no_removed_file(tell):
    @tell()
    async def story(ann):
        await store_and_remove_film(ann)
        ann.add_computer("laptop")
        assert await stored_size(ann, "laptop") < FILM / 2
        await ann.grid.cut_power("ann")
        assert await ann.at("laptop", take_inventory) == ann.now


def test_a_new_disk_gets_no_removed_file(tell):
    @tell()
    async def story(ann):
        await store_and_remove_film(ann)
        await ann.add(ann.usb)
        assert (await ann.update()).copied < FILM / 2
        await ann.check()


def test_a_new_friend_frees_the_blocks_that_a_file_shared_with_one_removed_before_it_joined(tell, monkeypatch):
    """The owner's node sends the claim part before the friend's node asks for it."""

    @tell()
    async def story(ann):
        film = ann.world.rng.randbytes(FILM)
        await ann.store({"film": film, "copy of the film": film})
        await ann.remove("film")
        is_sent = asyncio.Event()
        refill = Refiller._refill

        async def refill_later(refiller):
            await is_sent.wait()
            await refill(refiller)

        monkeypatch.setattr(Refiller, "_refill", refill_later)
        await ann.invite("ben")
        assert await stored_size(ann, "ben") > FILM
        is_sent.set()
        await asyncio.sleep(SETTLE_SECONDS)
        await ann.remove("copy of the film")
        await asyncio.sleep(SETTLE_SECONDS)
        await ann.at("ben", lambda home: home.link.ask(EmptyBin()))
        assert await stored_size(ann, "ben") < FILM / 2


def test_a_snapshot_forgotten_while_all_members_are_offline_is_released_at_a_new_friend_by_the_next_snapshot(tell):
    """Its files cannot be released earlier, because a member may know of later snapshots that share them."""

    @tell("ben")
    async def story(ann):
        await ann.put("film", size=FILM, copies=2, wait=True)
        await ann.snapshot()
        await ann.remove("film")
        await ann.grid.cut_power("ben")
        await asyncio.sleep(SETTLE_SECONDS)
        await ann.forget_snapshots()
        await ann.invite("cat")
        await asyncio.sleep(SETTLE_SECONDS)
        await ann.snapshot()
        await asyncio.sleep(SETTLE_SECONDS)
        await ann.at("cat", lambda home: home.link.ask(EmptyBin()))
        assert await stored_size(ann, "cat") < FILM / 2
