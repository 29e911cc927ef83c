"""The network of a run: four members, each with a machine, a laptop that nobody has used yet, and a stranger."""

from __future__ import annotations

import asyncio
import subprocess
from collections.abc import AsyncIterator, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.torture.account import Account
from tests.torture.machines import Machine
from tests.torture.schedule import MEMBERS, SMALL_DISK
from tests.walks.lan import Lan, lan

COPIES: Final = "2"
_SMALL_DISK_SIZE: Final = "1g"
_STRANGERS_ADDRESSES: Final = 8
_HEAL_SECONDS: Final = 300.0


@dataclass(frozen=True, slots=True)
class Network:
    """Members' machines and recovery phrases by name. `card` is a contact card, which the stranger has found, too."""

    members: Mapping[str, Machine]
    phrases: Mapping[str, str]
    card: str
    laptop: Machine
    stranger: Machine

    async def heal(self) -> None:
        """Wait until every node finds itself, and all others, in good order."""
        async with asyncio.timeout(_HEAL_SECONDS):
            for machine in self.members.values():
                while True:
                    if _is_well(await machine.ask("status"), len(self.members)):
                        break
                    await asyncio.sleep(1)


def _is_well(told: Mapping[str, object], members: int) -> bool:
    return told["health"] == "ok" and told["peers"] == {"alive": members - 1, "suspect": 0, "gone": 0}


@asynccontextmanager
async def network(folder: Path, account: Account, transport: str) -> AsyncIterator[Network]:
    """A network whose nodes run, and have met; all processes are gone afterwards."""
    clock_library = compile_clock(folder)

    def machine(street: Lan, name: str) -> Machine:
        return Machine(folder / name, street.machine(name, {}).within, clock_library, account, transport)

    with lan(folder / "lan") as street:
        members = {name: machine(street, name) for name in MEMBERS}
        laptop, stranger = machine(street, "laptop"), machine(street, "stranger")
        for number in range(_STRANGERS_ADDRESSES):
            stranger.do(*f"ip address add 192.168.1.{100 + number}/24 dev eth0".split())
        with _small_disk(members[SMALL_DISK].disk):
            try:
                phrases = await _found(members)
                card = (await members[MEMBERS[0]].ask("card"))["card"]
                made = Network(members, phrases, card, laptop, stranger)
                await made.heal()
                yield made
            finally:
                for one in members.values():
                    if one.node is not None and one.node.returncode is None:
                        await one.kill()


def compile_clock(folder: Path) -> Path:
    """The library that puts clocks wrong, made in a folder."""
    library = folder / "wrong_clock.so"
    source = Path(__file__).with_name("wrong_clock.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-Wall", "-Werror", "-o", library, source], check=True)
    return library


@contextmanager
def _small_disk(place: Path) -> Iterator[None]:
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={_SMALL_DISK_SIZE}", "tmpfs", place], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", place], check=True)


async def _found(members: Mapping[str, Machine]) -> dict[str, str]:
    """The first one founds the network and invites the others; their recovery phrases."""
    founder = members[MEMBERS[0]]
    phrases = {}
    for name, machine in members.items():
        if machine is founder:
            told = await machine.ask("init", "--name", name, "--copies", COPIES)
        else:
            told = await machine.ask("join", "--name", name, stdin=(await founder.ask("invite"))["invite"])
        phrases[name] = told["phrase"]
        await machine.start()
    return phrases
