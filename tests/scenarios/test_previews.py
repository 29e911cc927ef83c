"""A look before what cannot be undone, and figures on which all members agree."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.api.copies.departure import leave, undo_leaving
from capsa.api.copies.eviction import evict
from capsa.api.copies.holders import describe
from capsa.api.copies.what_if import predict
from capsa.api.files.bin import empty_bin
from capsa.api.home.running_node import attempts
from capsa.api.members.loss import try_predict_loss
from capsa.api.members.network import ask_balance
from capsa.api.members.replacement import replace_computer
from capsa.api.members.revoke import revoke
from capsa.api.search.usage import measure
from capsa.api.snapshots.create import make_snapshot
from capsa.api.snapshots.forget import SnapshotChoice, forget_snapshots
from capsa.core.messages import Parts
from capsa.core.text.quantities import show_size
from capsa.errors import RefusedError
from capsa.frontends.cli.commands.revoke import explain
from capsa.frontends.cli.losses import warnings_of
from capsa.node.peer_handlers import PeerHandlers
from capsa.node.store.owner_limits import Balances
from capsa.testing.world.wires import Link
from tests.scenarios.friends import LARGE, QUICK, among

__all__ = ["among"]
pytestmark = pytest.mark.gate


def test_older_versions_and_snapshots_are_counted_once_and_fetched_first(among):
    @among("ann ben")
    async def story(net):
        for path in ("film", "gone"):
            await net.put("ann", path, copies=0)
        await net.put("ann", "film", new_version=True)
        await net.offload("ann", "gone")
        await net.at("ann", make_snapshot, "", "first")
        await net.put("ann", "note", 100)
        await net.at("ann", make_snapshot, "", "second")
        await net.remove("ann", "gone")
        loss = await net.at("ann", predict, ["ann"])
        assert (loss.files, loss.lost, loss.older, loss.in_snapshots, loss.safe) == (2, 0, 1, 0, False)
        loss = await net.at("ann", predict, ["ben"])
        assert (loss.lost, loss.older, loss.in_snapshots, loss.names, loss.fetchable) == (0, 0, 1, ("gone",), 1)
        done = await net.at("ann", revoke, "ben")
        assert done.loss.safe and done.fetched > LARGE


def test_an_offloaded_file_comes_home_before_its_holders_go(among):
    @among("ann ben")
    async def story(net):
        await net.put("ann", "film", copies=0)
        await net.offload("ann", "film")
        foreseen = await net.at("ann", revoke, "ben", preview=True)
        assert (foreseen.loss.lost, foreseen.loss.fetchable_size, foreseen.fetched) == (1, LARGE, 0)
        sizes = []
        done = await net.at("ann", revoke, "ben", lose=0, progress=sizes.append)
        assert done.loss.safe and sum(sizes) > done.fetched > LARGE and await net.members() == ["ann"]
        film = await net.at("ann", describe, "film")
        assert (film.offloaded, film.copies.durable) == (False, 1) and await net.can_read("ann", "film")


@pytest.mark.parametrize("trouble", ["the holder is off", "the disk is full"])
def test_what_cannot_be_fetched_is_named_and_refused_only_on_request(among, trouble):
    @among("ann ben")
    async def story(net):
        await net.put("ann", "film", 900_000, copies=0)
        await net.offload("ann", "film")
        if trouble == "the holder is off":
            await net.switch_off("ben")
        else:
            disk = net.grid.host("ann").disk
            disk.capacity = disk.capacity - disk.space()[0] + 500_000
        with pytest.raises(RefusedError, match="such as 'film'"):
            await net.at("ann", revoke, "ben", lose=0)
        assert await net.members() == ["ann", "ben"]
        done = await net.at("ann", revoke, "ben")
        assert (done.loss.lost, done.loss.names, await net.members()) == (1, ("film",), ["ann"])
        assert ("does not answer" if trouble == "the holder is off" else "full") in done.hindrance


def test_what_only_a_sold_computer_has_stays_for_good(among):
    @among("ann ben")
    async def story(net):
        await net.add("laptop", of="ann")
        await net.put("laptop", "letter", copies=0)
        await net.put("laptop", "letter", 100, copies=0, new_version=True)
        done = await net.at("ann", revoke, net.node("laptop"))
        assert done.device and done.loss.safe
        await net.grid.cut_power("laptop")
        assert (await net.at("ann", ask_balance)).here > LARGE  # under its claim, or it would be deleted
        assert await net.can_read("ann", "letter")


def test_files_of_another_computer_are_judged_by_all_their_blocks(among, unpacked):
    """Their first block is here, too, as reading keeps it for a while."""

    @among("ann ben", bare="ann")
    async def story(net):
        await net.add("laptop", of="ann")
        await net.put("laptop", "film")

        async def keep_root(home):
            await home.link.fetch((await (await home.contents()).look_up("film")).current.root, keep=True)

        await net.at("ann", keep_root)
        loss = await net.at("ann", predict, ["ben", "laptop"])
        assert (loss.lost, loss.fetchable) == (1, 1)
        await net.switch_off("laptop")
        loss = await net.at("ann", predict, ["ben"])
        assert (loss.lost, loss.unknown) == (0, 1)
        await net.at("ann", revoke, net.node("laptop"), now=True)
        assert not (await net.at("ann", predict, ["ben"])).safe


def test_a_stolen_computer_is_out_before_anything_is_asked_of_it(among, monkeypatch):
    asked_while_in = []

    async def never(self, session, message, payload):
        asked_while_in.append(self._members.roster.revoked_devices(self._config.owner) == frozenset())
        await asyncio.Event().wait()

    @among("ann ben")
    async def story(net):
        monkeypatch.setattr(PeerHandlers, "_inventory", never)
        await net.add("laptop", of="ann")
        await net.put("laptop", "letter", copies=0)
        asked_while_in.clear()
        assert (await net.at("ann", revoke, net.node("laptop"), stolen=True, preview=True)).loss is None
        done = await net.at("ann", revoke, net.node("laptop"), stolen=True)
        assert done.secret and done.loss.names == ("letter",) and not done.fetched and not asked_while_in


def test_a_member_who_lists_claims_for_ever_is_revoked_all_the_same(among, monkeypatch):
    async def endless(self, session, message, payload):
        first = int.from_bytes(message.after, "big") + 1
        return Parts(tuple(number.to_bytes(32, "big") for number in range(first, first + 1024))), ()

    async def slowly(self, session, message, payload):
        await asyncio.sleep(2)
        return await get_part(self, session, message, payload)

    get_part = PeerHandlers._get_part
    monkeypatch.setattr(PeerHandlers, "_get_part", slowly)

    @among("ann ben")
    async def story(net):
        monkeypatch.setattr(PeerHandlers, "_inventory", endless)
        await net.grid.cut_power("ben")
        net.grid.start("ben")
        await net.grid.wait_connected()
        done = await net.at("ann", revoke, "ben")
        assert done.changed and not done.loss.others_counted


def test_the_last_copies_of_other_members_are_told(among):
    @among("ann ben cat", bare="ann")
    async def story(net):
        await net.put("cat", "song")
        await net.put("ben", "own")
        assert (await net.at("ann", revoke, "ben", preview=True)).loss.others == ()
        await net.switch_off("cat")
        loss = (await net.at("ann", revoke, "ben", preview=True)).loss
        [cats] = loss.others
        assert cats.name == "cat" and LARGE < cats.size < 1.2 * LARGE and loss.others_counted and loss.safe
        [evicted] = await net.at("ben", evict, ["cat"])
        assert evicted.last == cats.size
        [left] = await net.at("ben", leave, now=True)
        assert left.left and left.loss.others == (cats,) and left.loss.names == ("own",)


@pytest.mark.full
@pytest.mark.parametrize("act", ["leave", "interrupted leave", "evict"])
def test_what_is_refused_changes_no_count(among, act):
    @among("ann ben cat")
    async def story(net):
        await net.put("ann", "film")
        await net.put("ann", "song", copies=2)
        await net.offload("ann", "film")

        async def counts():
            files = [await net.at("ann", describe, path) for path in ("film", "song")]
            return [(one.copies, one.offloaded) for one in files], (await net.at("ann", ask_balance)).kept_by

        before = await counts()
        if act == "evict":
            await net.at("ben", evict, ["ann"])
        elif act == "leave":
            with pytest.raises(RefusedError, match="No other node accepts"):
                await net.at("ben", leave)
        else:
            await net.at("ben", lambda home: anext(leave(home)))
        for _ in range(3):
            assert await counts() == before
            await asyncio.sleep(0.7 * QUICK.collect)
        if act == "leave":
            await net.put("ann", "later", copies=2)
            assert (await net.at("ann", describe, "later")).copies.complete
        elif act == "interrupted leave":
            await net.put("ann", "meanwhile", copies=2)
            await net.at("ben", undo_leaving)
            await net.grid.wait_replicated("ann", within=60)


def test_emptying_the_bin_names_what_no_other_computer_has(among):
    @among("ann ben")
    async def story(net):
        await net.put("ann", "copied")
        await net.put("ann", "single", copies=0)
        twin = await net.put("ann", "twin", copies=0)
        await net.put("ann", "stays", data=twin, copies=0)
        for path in ("copied", "single"):
            await net.remove("ann", path)
        foreseen = await net.at("ann", empty_bin, preview=True)
        assert (foreseen.loss.files, foreseen.loss.lost, foreseen.loss.names) == (2, 1, ("single",))
        done = await net.at("ann", empty_bin)
        assert done.loss == foreseen.loss and done.bytes > 2 * LARGE
        assert (await net.at("ann", empty_bin)).loss.files == 0


@pytest.mark.full
def test_both_sides_and_all_commands_have_the_same_figures(among):
    @among("ann ben cat", copies=2)
    async def story(net):
        async def check(home):
            await asyncio.sleep(20)
            balance, usage = await net.at(home, ask_balance), await net.at(home, measure)
            for line in balance.owners:
                [theirs] = [one for one in (await net.at(line.name, ask_balance)).owners if one.name == "ann"]
                assert line.kept_by == theirs.kept_for > 3 * LARGE and not line.estimated
            assert (usage.here, usage.kept_by, usage.estimated) == (balance.here, balance.kept_by, False)
            assert usage.elsewhere == balance.kept_by + balance.own_computers
            return balance

        twin = await net.put("ann", "docs/a")
        await net.put("ann", "docs/b", data=twin)
        assert (await net.at("ann", measure, "docs")).elsewhere == 2 * LARGE
        await net.put("ann", "film", copies=1)
        await net.put("ann", "old")
        await net.at("ann", make_snapshot)
        await net.put("ann", "binned")
        for path in ("old", "binned"):
            await net.remove("ann", path)
        whole = await check("ann")
        await net.offload("ann", "film")
        assert (await check("ann")).here < whole.here - LARGE
        await net.switch_off("ann")
        await net.add("new", of="ann", capacity=0)
        await check("new")
        await net.at("new", revoke, net.node("ann"))
        await check("new")


def test_a_holder_that_does_not_tell_is_estimated_by_its_receipts(among, monkeypatch):
    async def fail(self, session, message, payload):
        raise RefusedError("This node does not tell.")

    monkeypatch.setattr(Balances, "tell", fail)

    @among("ann ben")
    async def story(net):
        await net.put("ann", "film")
        [line] = (await net.at("ann", ask_balance)).owners
        assert line.estimated and line.kept_by == (await net.at("ben", ask_balance)).kept_for


def test_a_copy_counts_though_its_lost_computer_wanted_no_other(among):
    @among("ann ben", bare="ann")
    async def story(net):
        await net.add("laptop", of="ann")
        await net.put("laptop", "film", copies=0)
        await net.offload("laptop", "film")
        await net.switch_off("laptop")
        assert (await net.at("ann", predict, ["laptop"])).safe


@pytest.mark.parametrize("goes", ["the file", "the snapshot"])
def test_a_sold_computer_leaves_all_its_claims_on_the_same_blocks(among, goes):
    @among("ann ben")
    async def story(net):
        await net.add("laptop", of="ann")
        await net.put("laptop", "film", copies=0)
        await net.at("laptop", make_snapshot, "", "then")
        assert (await net.at("ann", revoke, net.node("laptop"))).loss.safe
        await net.grid.cut_power("laptop")
        await asyncio.sleep(60)
        if goes == "the file":
            await net.remove("ann", "film")
        else:
            await net.at("ann", forget_snapshots, SnapshotChoice(names=["then"]))
        await asyncio.sleep(60)
        await net.at("ann", empty_bin)
        assert (await net.at("ann", predict, ["ben"])).safe


def test_an_owner_keeps_her_name_when_her_first_computer_is_gone(among):
    @among("ann ben")
    async def story(net):
        await net.put("ann", "film")
        await net.switch_off("ann")
        await net.add("third", of="ann")
        await net.at("third", revoke, net.node("ann"))
        await asyncio.sleep(20)
        assert [one.name for one in (await net.at("ben", predict, ["Ann"])).nodes] == ["third"]
        assert [one.name for one in await net.at("ben", evict, ["Ann"])] == ["ann"]
        assert await net.at("ben", evict, ["third"], undo=True) == []


def test_who_leaves_counts_a_block_once_however_many_claims_keep_it(among):
    @among("ann ben")
    async def story(net):
        await net.put("ann", "twin", data=await net.put("ann", "film"))
        await net.at("ann", make_snapshot)
        await asyncio.sleep(20)
        kept, seen = (await net.at("ben", ask_balance)).kept_for, []

        async def follow(home):
            async for one in leave(home):
                seen.append(one)

        with pytest.raises(RefusedError, match="No other node accepts"):
            await net.at("ben", follow)
        assert LARGE < seen[-1].stuck <= kept < 2 * LARGE and max(one.moving for one in seen) <= kept


def test_a_revocation_tells_no_size_that_is_only_a_small_disk(among):
    @among("ann ben")
    async def story(net):
        await net.put("ann", "film")
        found = await net.at("ann", revoke, "ben", preview=True)
        said = " ".join(explain(replace(found, stored=601_000_000)).split())
        assert "601" not in said and f"about {show_size((await net.at('ben', ask_balance)).kept_for)} for you" in said


@pytest.mark.parametrize(("names", "short"), [("ann ben cat", 1), ("ann ben cat dan", 0)])
def test_a_revocation_tells_of_offloaded_files_for_which_too_few_computers_stay(among, names, short):
    @among(names)
    async def story(net):
        for path in ("film", "song"):
            await net.put("ann", path)
        await net.offload("ann", "film")
        assert not (await net.at("ann", predict, ["ann"])).offloaded_short
        loss = (await net.at("ann", revoke, "cat")).loss
        assert loss.safe and loss.offloaded_short == short == sum("offload --undo" in one for one in warnings_of(loss))


def test_a_replacement_does_not_warn_of_the_copies_that_it_downloads_itself(among, monkeypatch):
    async def predict_during_the_download(connection, nodes):
        async for _ in attempts(None, 0.1):
            film = await describe(connection, "film")
            # The node adopts the file, and counts its copies, in the background.
            if film.offloaded and film.copies.durable:
                break
        assert film.copies.durable == 2
        return await try_predict_loss(connection, nodes)

    monkeypatch.setattr("capsa.api.members.replacement.try_predict_loss", predict_during_the_download)

    @among("ann ben cat", copies=2)
    async def story(net):
        await net.put("ann", "film")
        await net.switch_off("ann")
        await net.add("laptop", of="ann")
        for other in ("ben", "cat"):
            net.world.network.set_link("laptop", other, Link(latency_s=0.02, bandwidth_bytes_per_s=50_000))
        replacement = await net.at("laptop", replace_computer, "ann")
        assert warnings_of(replacement.revocation.loss) == []
        await asyncio.sleep(300)
        film = await net.at("laptop", describe, "film")
        assert (film.offloaded, film.copies.durable) == (False, 3)


def test_an_eviction_says_that_it_stands_still_until_another_node_takes_the_copies(among):
    @among("ann ben")
    async def story(net):
        await net.put("ann", "film")
        [begun] = await net.at("ben", evict, ["ann"])
        await asyncio.sleep(20)
        [later] = await net.at("ben", evict, [])
        assert not begun.stuck and later.stuck and later.left == begun.left > LARGE
        await net.add("attic", of="ben")
        await asyncio.sleep(2 * QUICK.collect)
        [done] = await net.at("ben", evict, [])
        assert not done.stuck and done.left < LARGE
