"""A holder that is connected, but does not answer requests for blocks, is never said to have lost them."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.api.copies.holders import describe, prove_file
from capsa.api.copies.verification import verify_copies
from capsa.api.copies.what_if import predict
from capsa.api.desktop.bin_rows import list_rows
from capsa.api.drill.run import drill
from capsa.api.files.bin import empty_bin, list_bin
from capsa.api.health.assessment import ask_health
from capsa.api.members.revoke import revoke
from capsa.api.search.find import find_files
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.listing import list_snapshots
from capsa.core.drill import Outcome
from capsa.core.health.files import Safety
from capsa.errors import UnreachableError
from capsa.frontends.cli.losses import warnings_of
from capsa.node.peer_handlers import PeerHandlers
from tests.scenarios.friends import QUICK, among

pytestmark = pytest.mark.gate
__all__ = ["among"]


class Hanging(set):
    """The ids of the nodes that answer pings, but no request for proofs or blocks, until they are `resumed`."""

    def __init__(self):
        super().__init__()
        self.resumed = asyncio.Event()


@pytest.fixture
def hanging(monkeypatch):
    nodes = Hanging()

    def unless_hanging(handler):
        async def handle(self, *request):
            if self._config.node in nodes:
                await nodes.resumed.wait()
            return await handler(self, *request)

        return handle

    for name in ("_have", "_find", "_get", "_get_several"):
        monkeypatch.setattr(PeerHandlers, name, unless_hanging(getattr(PeerHandlers, name)))
    return nodes


def hang(net, hanging, name):
    hanging.add(net.grid.members[name].device.node)


async def lose_laptop(net):
    """Leave Ann's files with Ben alone, who is asked by her other computer."""
    await net.add("laptop", of="ann")
    await net.put("laptop", "film", 900_000)
    await net.put("laptop", "letter", 100_000)
    await net.at("laptop", make_snapshot, "", "monday")
    await net.at("ann", list_snapshots)
    assert (await net.at("ann", predict, ["laptop"])).safe
    await net.switch_off("laptop")


@pytest.mark.parametrize("trouble", ["hangs", "has just lost its power"])
def test_the_files_of_a_lost_computer_are_unchecked_and_the_holder_is_named(among, hanging, trouble):
    @among("ann ben", bare="ann")
    async def story(net):
        await lose_laptop(net)
        if trouble == "hangs":
            hang(net, hanging, "ben")
        else:
            await net.grid.cut_power("ben")
        foreseen = await net.at("ann", revoke, net.node("laptop"), preview=True)
        for loss in (foreseen.loss, await net.at("ann", predict, ["laptop"])):
            assert (loss.lost, loss.unknown, loss.silent, loss.safe) == (0, 2, ("ben",), False)
            assert warnings_of(loss)[0] == "ben did not answer, so the copies of 2 files could not be checked."


def test_no_check_reports_a_loss_after_a_recovery_while_the_holder_hangs(among, hanging):
    @among("ann ben", bare="ann")
    async def story(net):
        await lose_laptop(net)
        hang(net, hanging, "ben")
        done = await net.at("ann", revoke, net.node("laptop"), now=True)
        assert done.loss is None or not done.loss.lost
        assert not any(one.damaged for one in await net.at("ann", list_snapshots))
        report = await net.at("ann", verify_copies)
        assert (report.lost, report.damaged_snapshots, [one.name for one in report.away]) == (0, (), ["ben"])
        assert (await net.at("ann", prove_file, ("letter",))).unchecked == ("ben",)
        await asyncio.sleep(120)
        await check_health(net)
        tried = await net.at("ann", drill)
        assert (tried.outcome, tried.silent) == (Outcome.UNREACHABLE, ("ben",))
        with pytest.raises(UnreachableError, match="could not be asked: ben"):
            await net.at("ann", lambda home: home.link.fetch(bytes(32)))
        hanging.resumed.set()
        assert await net.can_read("ann", "film")
        await asyncio.sleep(600)
        health = await net.at("ann", ask_health)
        assert (health.files, health.lost, health.unknown) == (2, 0, 0)


async def check_health(net):
    health = await net.at("ann", ask_health)
    assert not health.lost and health.sentence.startswith("ben did not answer, so not all copies"), health


def test_the_status_of_a_new_computer_reports_no_loss_while_the_holder_hangs(among, hanging):
    @among("ann ben", bare="ann")
    async def story(net):
        await lose_laptop(net)
        hang(net, hanging, "ben")
        await net.grid.cut_power("ann")
        net.grid.start("ann")
        for _ in range(3):
            await asyncio.sleep(120)
            health = await net.at("ann", ask_health)
            assert not health.lost and health.safety is not Safety.LOST, health


def test_a_file_that_no_holder_has_is_still_reported_as_lost(among, hanging):
    @among("ann ben")
    async def story(net):
        await net.put("ann", "only here", copies=0)
        hang(net, hanging, "ben")
        loss = await net.at("ann", predict, ["ann"])
        assert (loss.lost, loss.unknown) == (1, 0)


def test_a_holder_that_is_away_for_long_may_still_have_its_copy(among, monkeypatch):
    monkeypatch.setattr("tests.scenarios.friends.QUICK", replace(QUICK, repair_after=100.0))

    @among("ann ben")
    async def story(net):
        await net.add("laptop", of="ann", capacity=0)
        await net.put("ann", "film")
        await net.switch_off("ben")
        await asyncio.sleep(200)
        assert (await net.at("ann", describe, "film")).copies.durable == 1
        loss = await net.at("ann", predict, ["ann"])
        assert (loss.lost, loss.unknown, loss.silent) == (0, 1, ("ben",))


def test_a_removed_file_is_not_gone_while_its_holder_hangs(among, hanging):
    @among("ann ben")
    async def story(net):
        await net.put("ann", "film")
        await net.remove("ann", "film")
        hang(net, hanging, "ben")
        emptied = await net.at("ann", empty_bin)
        assert emptied.blocks and (emptied.loss is None or not emptied.loss.lost)
        assert [one.state for one in await net.at("ann", list_bin, ("",))] == ["unknown"]
        assert [one.state for one in await net.at("ann", find_files, "film", {"deleted": True})] == ["unknown"]
        await net.put("ann", "note", 100, copies=0)  # after which the time of the removal is not known
        assert (await net.at("ann", list_rows, limit=10)).silent == ("ben",)
        hanging.resumed.set()
        listed = await net.at("ann", list_rows, limit=10)
        assert ([row.state for row in listed.rows], listed.silent) == (["whole"], ())
