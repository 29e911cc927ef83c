"""A member takes over from the founder on running nodes: the others confirm it by themselves."""

from __future__ import annotations

import logging
from pathlib import Path

import pytest

from capsa.client.members import publish, read_roster
from capsa.core.members.features import FEATURES
from capsa.core.members.statements import digest, name_follower, revoke, sign_features, take_over
from capsa.core.signatures import decode_signed
from tests.node.network import live, until


@pytest.mark.gate
async def test_witnesses_confirm_once_all_nodes_know_succession(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """Ann names Ben and is gone; an old node of Eve's, who is away, holds it up until it is updated."""
    caplog.set_level(logging.INFO, "capsa.node.gossip.succession")
    async with live(tmp_path, "ann ben cat dan") as network:
        home, ann, ben = network.home("ann"), network.owner("ann"), network.owner("ben")
        witnesses = tuple(network.owner(name).owner for name in ("cat", "dan"))
        eve = network.device("eve")
        old = sign_features(eve, home.network, names=(), created=1)
        new = sign_features(eve, home.network, names=FEATURES, created=2)
        named = name_follower(ann.signing, home.network, follower=ben.owner, witnesses=witnesses, created=1)
        taken = take_over(ben.signing, home.network, naming=digest(named), created=1)
        async with network.client("ann") as client:
            brought = network.home("eve").credentials().statements
            await publish(client.link, [*map(decode_signed, brought), old, named])
        await network.down("ann")
        async with network.client("ben") as client, network.client("cat") as other:
            await publish(client.link, [taken])

            async def both_object() -> bool:
                return caplog.text.count("some nodes run an older capsa") == len(witnesses)

            async def leads() -> bool:
                return (await read_roster(other.link, home.network)).leader == ben.owner

            await until(both_object)
            assert not await leads()
            await publish(client.link, [new])
            await until(leads)
            out = revoke(ben.signing, home.network, subject=ann.owner, created=1)
            await publish(client.link, [out])
            assert not (await read_roster(client.link, home.network)).is_member(ann.owner)
