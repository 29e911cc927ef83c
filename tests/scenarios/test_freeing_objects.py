"""`du` and `free` on a cluster whose objects were written by programs, through any host."""

from __future__ import annotations

import pytest

from capsa.api.health.assessment import assess
from capsa.api.search.usage import measure
from capsa.api.space.reclamation import find_folder, plan_reclamation, reclaim
from capsa.api.space.report import rank_space
from capsa.core.catalog.labels import Labels, Versioning
from capsa.core.control.commands import EmptyBin
from capsa.core.health.space import Use
from capsa.testing.swarm.servers.programs import in_one_piece
from tests.scenarios.bucket_store import DAY, run_in_store

SIZE = 20_000


async def write(store, key, homes, size=SIZE, retain_until=0):
    for home in homes:
        data, labels = in_one_piece(store.world.rng.randbytes(size)), Labels(md5=store.world.rng.randbytes(16))
        await store.ask(home, lambda view: view.write(f"b/{key}", data, len, lambda: labels, retain_until=retain_until))  # noqa: B023


async def free(store, use):
    async def work(connection):
        await reclaim(connection, await plan_reclamation(connection, use, "b"))

    await store.settle()
    await store.command("a", work)


async def uses(store):
    return set((await store.command("a", lambda connection: find_folder(connection, "b"))).groups)


@pytest.mark.safety
def test_free_removes_the_earlier_and_hidden_versions_of_all_hosts_and_reveals_none(tmp_path):
    @run_in_store(tmp_path, versioning=Versioning.ENABLED)
    async def _(store):
        until = int(store.host("a").clock.now()) + DAY
        await write(store, "state", "abc")
        await write(store, "hidden", "bc")
        for key in ("retained", "retained and hidden"):
            await write(store, key, "b", retain_until=until)
            await write(store, key, "cc")
        for key in ("hidden", "retained and hidden"):
            await store.ask("c", lambda view: view.delete(f"b/{key}", None, None))  # noqa: B023
        assert await uses(store) == {Use.CURRENT, Use.OLDER, Use.DELETED, Use.PROTECTED}

        await free(store, Use.OLDER)
        hidden = 3 * ["hidden"]
        assert await store.keys("b", history=True) == [
            *hidden,
            *2 * ["retained"],
            *4 * ["retained and hidden"],
            "state",
        ]
        await free(store, Use.DELETED)
        assert await store.keys("b", history=True) == [*2 * ["retained"], *2 * ["retained and hidden"], "state"]
        assert await store.keys("b") == ["retained", "state"]
        assert await uses(store) == {Use.CURRENT, Use.PROTECTED}


@pytest.mark.safety
def test_free_keeps_a_version_that_is_in_conflict(tmp_path):
    @run_in_store(tmp_path, homes="a b c d", servers="", versioning=Versioning.ENABLED)
    async def _(store):
        await write(store, "k", "a")
        await store.settle()
        store.split("a", "b")
        await store.settle()
        await write(store, "k", "ac")
        store.split()
        await store.catch_up()
        assert await uses(store) == {Use.CURRENT, Use.OLDER, Use.CONCURRENT}
        await free(store, Use.OLDER)
        assert await store.keys(history=True) == ["k", "k"]


def test_du_says_how_much_more_the_hosts_that_answer_can_store(tmp_path):
    @run_in_store(tmp_path)
    async def _(store):
        for home, free_share in zip("abc", (0.95, 0.55, 0.15), strict=True):
            store.set_free_space(home, free_share)
        room = (await store.command("a", measure)).room
        # Disks of 20 MB keep 5% free. With two copies, the emptiest host cannot take more than the others together.
        assert (room.size, room.copies, room.servers) == (pytest.approx(12e6, rel=0.05), 2, 3)

        await store.cut_power("b")
        await store.settle()
        room = (await store.command("a", measure)).room
        assert (room.size, room.servers, room.unmeasured) == (pytest.approx(2e6, rel=0.1), 2, ("b",))


def test_du_points_to_the_bin_of_another_host_that_is_full(tmp_path):
    @run_in_store(tmp_path, homes="a b")
    async def _(store):
        await write(store, "k", "aa", size=1_000_000)
        store.set_free_space("b", 0.02)
        await store.grid.put("a", {"large": store.world.rng.randbytes(1_000_000)})
        await store.settle()
        [ranking] = await store.command("a", rank_space)
        assert ranking.place.names == ("b",)
        assert ranking.advice.remedies[0].action == "bin empty"


def test_the_status_warns_of_a_bin_that_is_filling_the_disk_until_it_is_emptied(tmp_path):
    async def warnings(connection):
        notices = (await assess(connection)).health_status.notices
        return [one for one in notices if "bin holds" in one.message]

    @run_in_store(tmp_path, homes="a")
    async def _(store):
        await write(store, "k", "aaaa", size=1_000_000)
        await store.settle()
        store.set_free_space("a", 0.5)
        assert not await store.command("a", warnings)
        store.set_free_space("a", 0.15)
        [warning] = await store.command("a", warnings)
        assert [one.action for one in warning.advice.remedies] == ["bin empty"]

        await store.command("a", lambda connection: connection.link.ask(EmptyBin()))
        assert not await store.command("a", warnings)
