"""What is found in the local network is dialled. How it is found: tests/walks/test_local_network.py."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest

from tests.node.network import live


class Told:
    """A `Discovery` that finds what the test says."""

    def __init__(self) -> None:
        self.listen: Sequence[str] = ()
        self.found: Callable[[str], None]
        self.begun = asyncio.Event()

    async def run(
        self, listen: Sequence[str], found: Callable[[str], None], secrets: Callable[[], Sequence[bytes]]
    ) -> None:
        self.listen, self.found = listen, found
        self.begun.set()
        await asyncio.get_running_loop().create_future()


@pytest.mark.gate
async def test_a_member_that_is_found_is_connected_without_a_known_address(tmp_path: Path) -> None:
    async with live(tmp_path) as network:
        told = Told()
        ready = await network.up("ben", bootstrap=(), discovery=told)
        await told.begun.wait()
        assert tuple(told.listen) == ready.listen
        for address in (network.address("ben"), network.address("ann")):  # the first one leads to itself
            told.found(address)
        await network.acquainted("ann", "ben")
