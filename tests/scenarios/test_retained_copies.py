"""Claims that are released, as a thief of a device might do, and still retained: their lost copies are made again."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from capsa.client.scan.jobs import PutOptions
from capsa.core.claims import make_release
from capsa.core.control.commands import Done, EndClaims
from capsa.core.members.features import RETENTION
from capsa.core.messages import Hello
from capsa.net.session import Session
from capsa.node.peer_stack import PeerStack
from capsa.testing.world.sources import START
from capsa.testing.world.world import World, simulate
from tests.scenarios.test_departures import NAMES, REPAIR_AFTER, Members
from tests.scenarios.test_removal import claim_of

RETAINED_SECONDS = 10_000


async def put_and_release(members: Members) -> set[bytes]:
    """Put a retained file of Ann's, and release its claim, though the catalog has it; return its blocks."""
    options = PutOptions(retain_until=int(START) + RETAINED_SECONDS)
    await members.circle.put("ann", {"film": members.world.chance.randbytes(60_000)}, options)
    claim, ann = await claim_of(members.circle, "ann", "film"), members.circle.members["ann"]
    blocks = {
        bytes(block) for promise in members.promises.claimed() if promise.claim == claim for block in promise.blocks
    }
    note = make_release(ann.keys.signing, members.circle.network, [claim])
    await members.circle.run("ann", lambda client: client.link.ask(EndClaims(note.signed), Done))
    await asyncio.sleep(30)  # the others are told
    return blocks


def held(members: Members, name: str) -> set[bytes]:
    """What lies on a member's disk."""
    return set(members.platters.records(members.circle.host(name)))


@pytest.mark.full
@pytest.mark.parametrize("leaving", ["a holder", "the home"])
def test_what_is_released_but_retained_is_copied_again(leaving: str) -> None:
    async def main(world: World) -> None:
        members = Members(world, NAMES[:5], copies=2)
        await members.circle.gather()
        film = await put_and_release(members)
        holder = max(NAMES[1:5], key=lambda name: len(held(members, name) & film))
        await members.leave("ann" if leaving == "the home" else holder)
        assert min(members.counts().values()) == 2
        await members.repaired()

        sent: list[int] = []
        world.network.tap = lambda source, target, data: sent.append(len(data))
        await asyncio.sleep(20 * REPAIR_AFTER)
        assert max(sent) < 10_000  # nothing is sent again

    simulate(main, 0)


@pytest.mark.full
def test_an_outdated_node_is_sent_nothing_that_was_released(monkeypatch: pytest.MonkeyPatch) -> None:
    """It would not say that it has it, and be sent it again and again."""

    async def main(world: World) -> None:
        members = Members(world, NAMES[:5], copies=2)
        outdated, greet = members.circle.members["eve"].device.node, PeerStack._greet

        def greet_without(peers: PeerStack, session: Session) -> Hello:
            hello = greet(peers, session)
            if peers.members._config.node != outdated:
                return hello
            return replace(hello, features=tuple(one for one in hello.features if one != RETENTION))

        monkeypatch.setattr(PeerStack, "_greet", greet_without)
        await members.circle.gather()
        film = await put_and_release(members)
        before = held(members, "eve") & film
        await members.leave("ben")
        await asyncio.sleep(10 * REPAIR_AFTER)
        assert held(members, "eve") & film == before
        assert film <= held(members, "ann") & held(members, "cat") & held(members, "dan")

    simulate(main, 0)
