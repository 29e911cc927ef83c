"""The run itself: people work and troubles come until the time is up; then all is healed, and judged."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Final

from tests.torture.account import Account
from tests.torture.judgement import judge
from tests.torture.network import Network, network
from tests.torture.people import Person
from tests.torture.recovery import recover_now_and_then
from tests.torture.schedule import LANES, troubles
from tests.torture.troubles import befall
from tests.torture.watch import Watch

WORKPLACES: Final = {"letters": "ann", "photos": "ann", "books": "ben"}
"""What people work on, one thing after the other, and on whose machine."""


async def play(folder: Path, seed: int, seconds: float, account: Account, transport: str) -> None:
    """Work and suffer in `folder` for so long; raises `WrongError` if something that is promised does not hold.

    `transport` is the scheme of the addresses at which nodes listen.
    """
    async with network(folder, account, transport) as net:
        people = [Person(net.members[name], prefix, seed, account) for prefix, name in WORKPLACES.items()]
        watch = Watch(list(net.members.values()))
        async with asyncio.TaskGroup() as group:
            watching = group.create_task(watch.run())
            await _work_and_suffer(net, people, seed, seconds, account)
            await judge(net, people, watch, account)
            watching.cancel()


async def _work_and_suffer(net: Network, people: list[Person], seed: int, seconds: float, account: Account) -> None:
    until = asyncio.get_running_loop().time() + seconds
    async with asyncio.TaskGroup() as group:
        for person in people:
            group.create_task(person.work(until))
        for lane in LANES:
            group.create_task(_suffer(net, seed, lane, until, account))
        group.create_task(recover_now_and_then(net, people, until, account))


async def _suffer(net: Network, seed: int, lane: str, until: float, account: Account) -> None:
    """One trouble of the lane after the other; the last one is over when this returns."""
    for trouble in troubles(seed, lane):
        await asyncio.sleep(trouble.pause_seconds)
        if asyncio.get_running_loop().time() >= until:
            return
        account.note(trouble.what)
        account.last.append(f"{trouble.what} ({trouble.member}, {trouble.seconds:.1f} s)")
        async with befall(net, trouble):
            await asyncio.sleep(trouble.seconds)
