"""What the computers of one owner tell each other about copies is not for other members."""

from __future__ import annotations

import pytest

from capsa.core.messages import GetPartHolders
from capsa.errors import RefusedError
from tests.node.liar import lying
from tests.node.network import live


@pytest.mark.gate
async def test_another_member_is_not_told_where_the_copies_are(tmp_path):
    async with live(tmp_path, "ann") as network, lying(network, "eve") as eve:
        with pytest.raises(RefusedError, match="Only the computers"):
            await eve.ask("ann", GetPartHolders((bytes(32),), ()))
