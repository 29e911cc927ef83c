"""Whatever a revoked owner signed, a node takes no new claims and blocks for them, whoever passes them on."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.client.members import publish
from capsa.core.members.statements import revoke
from capsa.errors import NotMemberError
from tests.node.liar import lying
from tests.node.network import live
from tests.node.store.claiming import claim_of, missing, part_of, put


@pytest.mark.gate
async def test_nobody_can_pass_on_what_is_a_revoked_owners(tmp_path: Path) -> None:
    async with live(tmp_path, "ann bob") as network, lying(network, "eye", capacity=0) as eye:
        old, new = part_of(network, "bob", "1", "2"), part_of(network, "bob", "3")
        await put(eye, claim_of("12"), "1")
        assert await missing(eye, old) == (1,)
        statement = revoke(
            network.owner("ann").signing, network.home("ann").network, subject=network.owner("bob").owner, created=2
        )
        async with network.client("ann") as ann:
            await publish(ann.link, [statement])
        for part in (old, new):
            with pytest.raises(NotMemberError):
                await missing(eye, part)
        with pytest.raises(NotMemberError):
            await put(eye, claim_of("12"), "2")
        await put(eye, claim_of("eye's own"), "2")
