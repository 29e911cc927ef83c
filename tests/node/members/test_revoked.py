"""What a revoked member or device still gets, with all that it ever knew: nothing."""

from __future__ import annotations

import time
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from capsa.client.copies.counts import VersionCopies, ask_copies
from capsa.client.members import publish, read_roster
from capsa.core.keys import DeviceKey
from capsa.core.members import statements as st
from capsa.core.members.revocation import plan_revocation
from capsa.core.signatures import Signed, encode_signed
from capsa.errors import CapsaError
from tests.node.liar import lying
from tests.node.members.rotating import all_have, change
from tests.node.network import FAST, Client, Network, live, noise, secret_of, until, write

NEXT = DeviceKey(secret_of("the thief's own device"))
WITH_PASSPHRASE = {f"with another device at {name}" for name in ("ann", "cat", "dan")}
"""Who has an owner's keys is that owner, and adds devices, until the owner is revoked."""


async def revoke(network: Network, ann: Client, what: str) -> None:
    """Ben is revoked by the founder, or his device by himself, from another one."""
    by, subject = ("ann", network.owner("ben").owner) if what == "owner" else ("ben", network.node("ben"))
    plan = plan_revocation(
        await read_roster(ann.link, network.home("ann").network),
        subject,
        key=network.owner(by).signing,
        device=network.device("ann"),
        now=int(time.time()),
    )
    await publish(ann.link, plan.statements)


async def knows(network: Network, name: str, *, revoked: bool = True) -> None:
    """Wait until a member's node has heard of Ben's device, or of its end."""
    async with network.client(name) as client:

        async def heard() -> bool:
            owner = (await read_roster(client.link, network.home(name).network)).owner_of(network.node("ben"))
            return (owner is None) == revoked

        await until(heard)


async def ways_in(network: Network, monkeypatch: pytest.MonkeyPatch, members: str) -> set[str]:
    """Try everything that a thief of Ben's home could show, at each member; return what worked."""
    network_id, ben = network.home("ben").network, network.owner("ben").signing
    invite, join, certificate = network.invitation("ben", expires=0)
    new = st.certify(ben, NEXT, network_id, created=3)
    ways: dict[str, tuple[list[Signed], DeviceKey]] = {
        "as a member": ([], network.device("ben")),
        "on the certificate alone": ([certificate], network.device("ben")),
        "on the old invite": ([invite, join, certificate], network.device("ben")),
        "with another device": ([invite, join, new], NEXT),
        "as somebody else": (network.invitation("eve", expires=0, invited_as="ben"), network.device("eve")),
    }
    worked = set()
    for way, (shown, device) in ways.items():
        credentials = tuple(map(encode_signed, (*network.founding(), *shown)))
        changes: dict[str, Any] = {"credentials": credentials, "device": device} if shown else {}
        for member in members.split():
            with monkeypatch.context() as patched:
                patched.setattr(network, "config", partial(network.config, **changes))
                async with lying(network, "ben", announced=False, listen=False) as thief:
                    try:
                        await thief.session(member)
                    except CapsaError:
                        continue
                    worked.add(f"{way} at {member}")
    return worked


@pytest.mark.full
@pytest.mark.parametrize("what", ["owner", "device"])
async def test_all_that_a_thief_knows_opens_no_session(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, what: str
) -> None:
    """Dan is off during the revocation, and hears of it from Cat, while Ann is off. Nor does a new secret help."""
    async with live(tmp_path, "ann cat dan") as network:
        before = {"as a member", "on the certificate alone", "on the old invite", "with another device"}
        assert await ways_in(network, monkeypatch, "dan") == {f"{way} at dan" for way in before}
        await knows(network, "ann", revoked=False)
        await network.down("dan")
        async with network.client("ann") as ann:
            await revoke(network, ann, what)
        await knows(network, "cat")
        cat = network.address("cat")
        await network.down("ann")
        await network.up("dan", bootstrap=(cat,))
        await knows(network, "dan")
        still = WITH_PASSPHRASE if what == "device" else set()
        assert not await ways_in(network, monkeypatch, "cat dan") - still
        await change(network, "cat", "second")
        await all_have(network, "second", "cat", "dan")
        assert not await ways_in(network, monkeypatch, "cat dan") - still


@pytest.mark.gate
async def test_a_revoked_holder_is_alone_and_its_copies_are_made_elsewhere(tmp_path: Path) -> None:
    film, song = write(tmp_path / "film", noise(30_000)), write(tmp_path / "song", noise(30_000, "song"))
    async with live(tmp_path, "ann ben cat", copies=2) as network:
        async with network.client("ann") as ann, network.client("ben") as ben:
            stored = await ann.put(film, "film")
            assert stored.durable == 3
            await revoke(network, ann, "owner")

            async def is_alone() -> bool:
                return set(await ben.alive()) <= {"ben"}  # it is no member to itself either, once it is told

            await until(is_alone)
            kept = (await ben.status()).blocks
            assert (await copies_of(ann, network)).durable == 2, "what a revoked node has does not count"
            new = await ann.put(song, "song")
            assert new.durable == 2
            with pytest.raises(CapsaError):
                await ben.get(new, tmp_path / "stolen")
            await network.up("dan")

            async def made_again() -> bool:
                return (await copies_of(ann, network)).durable == 3

            await until(made_again)
            assert (await ben.status()).blocks == kept
        cat = network.address("cat")
        await network.down("ben")
        await network.up("ben", bootstrap=(cat,))
        async with network.client("ben") as ben:
            with pytest.raises(CapsaError):
                await ben.get(new, tmp_path / "stolen")
            assert set(await ben.alive()) <= {"ben"} and (await ben.status()).blocks == kept


@pytest.mark.full
async def test_files_that_a_stolen_laptop_stored_keep_their_copies(tmp_path: Path) -> None:
    """Their owner is a member still: the holders make up for the copy at home, without waiting for its return."""
    names, timing = ["ann", "cat", "dan", "eve"], replace(FAST, confirm=1.0)
    async with live(tmp_path, "", copies=2) as network:
        for name in (*names, "ben"):
            await network.up(name, timing=timing)
        await network.acquainted(*names, "ben")
        async with lying(network, "eye", capacity=0) as eye:
            async with network.client("ben") as ben:
                await ben.put(write(tmp_path / "film", noise(60_000)), "film")
            async with network.client("ann") as ann:
                parts = {part.digest: part for name in names for part in await eye.parts(name)}
                blocks = sorted({block for part in parts.values() for block, _, _ in part.blocks})
                await revoke(network, ann, "device")

            async def made_again() -> bool:
                held = [await eye.held(name, blocks) for name in names]
                return min(sum(block in one for one in held) for block in blocks) == 3

            await until(made_again)


async def copies_of(ann: Client, network: Network) -> VersionCopies:
    """How Ann's node counts the copies of the film."""
    view = await (await ann.files.catalog.contents()).look_up("film")
    [copies] = await ask_copies(ann.link, view.versions, home=network.node("ann"))
    return copies
