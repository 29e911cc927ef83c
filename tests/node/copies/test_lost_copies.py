"""Holders that go, sleep, or come back without their copies: what their home says of it, and does."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.client.copies.counts import VersionCopies, ask_copies
from capsa.core.control.status import Balance
from capsa.node.settings import Timing
from tests.node.network import FAST, PATIENCE_SECONDS, Client, Network, live, noise, until, write


def timing(repair_after: float) -> Timing:
    return Timing(**{name: getattr(FAST, name) for name in FAST.__struct_fields__} | {"repair_after": repair_after})


async def copies_of(client: Client, network: Network, path: str) -> VersionCopies:
    """How the home's node counts the copies of a file."""
    view = await (await client.files.catalog.contents()).look_up(path)
    [copies] = await ask_copies(client.link, view.versions, home=network.node("ann"))
    return copies


@pytest.mark.full
async def test_a_holder_that_sleeps_is_told_of_and_nothing_is_sent_in_its_place(tmp_path: Path) -> None:
    source = write(tmp_path / "film.bin", noise(30_000))
    async with live(tmp_path, "ann bob cid dan", copies=2) as network, network.client("ann") as ann:
        await ann.put(source, "film.bin")
        before = await copies_of(ann, network, "film.bin")
        assert (before.durable, before.wanted, before.offline) == (3, 3, 0)
        for name in ("bob", "cid"):
            await network.down(name)

        async def told() -> bool:
            return (await copies_of(ann, network, "film.bin")).offline > 0

        await until(told)
        now = await copies_of(ann, network, "film.bin")
        assert (now.durable, now.wanted) == (3, 3) and {line.name for line in now.away} <= {"bob", "cid"}
        again = await ann.put(source, "film.bin")
        assert (again.unchanged, again.durable, again.offline) == (True, 3, now.offline)
        status = await ann.status()
        assert status.underreplicated == 0 and {line.name for line in status.away} == {"bob", "cid"}


@pytest.mark.full
async def test_what_a_holder_keeps_away_for_too_long_is_sent_to_others(tmp_path: Path) -> None:
    """Also over a restart of the home, which must not make anybody present."""
    source = write(tmp_path / "film.bin", noise(30_000))
    async with live(tmp_path, "cid bob", copies=2) as network:
        await network.up("ann", timing=timing(1.0))
        await network.acquainted("ann", "bob", "cid")
        async with network.client("ann") as ann:
            assert (await ann.put(source, "film.bin")).durable == 3
            await network.down("bob")

            async def short() -> bool:
                return (await ann.status()).underreplicated > 0

            await until(short)
            lost = await copies_of(ann, network, "film.bin")
            assert (lost.durable, lost.wanted, lost.offline) == (2, 3, 0)
            balance = (await ann.link.ask(Balance())).owners
            assert [line.name for line in balance if line.kept_by] == ["cid"]
        await network.down("ann")
        await network.up("ann", timing=timing(1.0))
        async with network.client("ann") as ann:
            assert (await copies_of(ann, network, "film.bin")).durable == 2
            await network.up("dan")

            async def made_again() -> bool:
                return (await ann.status()).underreplicated == 0

            await until(made_again)
            assert (await copies_of(ann, network, "film.bin")).durable == 3
        assert (await network.look("ann")).copied["this home"] > 0


@pytest.mark.gate
async def test_a_holder_that_comes_back_without_its_copies_is_given_them_again(tmp_path: Path) -> None:
    source = write(tmp_path / "film.bin", noise(30_000))
    # With the usual timeout, the put would go on without bob if a busy disk stalled for five seconds.
    patient = replace(FAST, transfer=PATIENCE_SECONDS)
    async with live(tmp_path, "ann bob", copies=1, timing=patient) as network, network.client("ann") as ann:
        assert (await ann.put(source, "film.bin")).durable == 2
        await network.down("bob")
        for file in ("store", "state.db"):
            path = tmp_path / "bob" / file
            shutil.rmtree(path) if path.is_dir() else path.unlink()
        (tmp_path / "bob" / "store").mkdir()
        await network.up("bob", capacity=0)  # which takes nothing back

        async def known() -> bool:
            return (await copies_of(ann, network, "film.bin")).durable == 1

        await until(known)
        assert (await ann.status()).underreplicated > 0
        await network.down("bob")
        await network.up("bob")

        async def there_again() -> bool:
            return (await ann.status()).underreplicated == 0

        await until(there_again)
        assert (await copies_of(ann, network, "film.bin")).durable == 2
