"""A member takes over from the founder on running nodes: the others confirm it by themselves."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.client.members import publish, read_roster
from capsa.core.members.statements import digest, name_follower, revoke, take_over
from tests.node.network import live, until


@pytest.mark.gate
async def test_witnesses_confirm_a_takeover_once_the_leader_is_gone(tmp_path: Path) -> None:
    async with live(tmp_path, "ann ben cat dan") as network:
        home, ann, ben = network.home("ann"), network.owner("ann"), network.owner("ben")
        witnesses = tuple(network.owner(name).owner for name in ("cat", "dan"))
        named = name_follower(ann.signing, home.network, follower=ben.owner, witnesses=witnesses, created=1)
        taken = take_over(ben.signing, home.network, naming=digest(named), created=1)
        async with network.client("ann") as client:
            await publish(client.link, [named])
        await network.down("ann")
        async with network.client("ben") as client, network.client("cat") as other:
            await publish(client.link, [taken])

            async def leads() -> bool:
                return (await read_roster(other.link, home.network)).leader == ben.owner

            await until(leads)
            out = revoke(ben.signing, home.network, subject=ann.owner, created=1)
            await publish(client.link, [out])
            assert not (await read_roster(client.link, home.network)).is_member(ann.owner)
