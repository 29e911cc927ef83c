"""An owner's files come back on a machine that never was there, by phrase and contact card."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from itertools import cycle
from pathlib import Path
from typing import Final

from tests.torture.account import Account, WrongError
from tests.torture.network import Network
from tests.torture.people import Person, insist

_PAUSE_SECONDS: Final = 15.0


@asynccontextmanager
async def recovered(net: Network, owner: str, account: Account) -> AsyncIterator[Path]:
    """A fresh home of a member on the laptop; it is lost again afterwards."""
    home, phrase = net.laptop.desk / "recovered", net.laptop.desk / "phrase"
    phrase.write_text(net.phrases[owner])
    await insist(net.laptop, account, "recover", "--phrase-file", phrase, net.card, home=home)
    try:
        yield home
    finally:
        shutil.rmtree(home)


async def recover_now_and_then(net: Network, people: Sequence[Person], until: float, account: Account) -> None:
    """Until then, by the event loop's clock. Who answers may not have heard yet of the newest versions and removals."""
    for person in cycle(people):
        await asyncio.sleep(_PAUSE_SECONDS)
        if asyncio.get_running_loop().time() >= until:
            return
        async with recovered(net, person.machine.name, account) as home:
            listed = (await insist(net.laptop, account, "ls", person.prefix, home=home)).documents
            for path in [line["key"] for line in listed[:1]]:
                fetched = await _fetched(net, home, account, path, may_be_gone=True)
                # Looked up afterwards: the person may have put a new version meanwhile.
                if fetched not in [None, *(content.data for content in person.given[path])]:
                    raise WrongError(f"A fresh home got bytes of {path} that nobody ever put there.")


async def all_comes_back(net: Network, home: Path, people: Sequence[Person], account: Account) -> None:
    """All files that these people keep, as they were last, and nothing else, come back bit for bit to a fresh home."""
    kept = {path: versions[-1].content for person in people for path, versions in person.kept.items()}
    listed = {line["key"] for line in (await insist(net.laptop, account, "ls", home=home)).documents}
    if listed != set(kept):
        raise WrongError(f"A fresh home misses {set(kept) - listed}, and has {listed - set(kept)}, which was removed.")
    folder = net.laptop.desk / "back"
    await insist(net.laptop, account, "get", "-r", ".", "-o", folder, home=home)
    for path, content in kept.items():
        if (folder / path).read_bytes() != content.data:
            raise WrongError(f"A fresh home got wrong bytes of {path}.")
    shutil.rmtree(folder)
    account.note("file that came back to a fresh home", len(kept))


async def _fetched(net: Network, home: Path, account: Account, *words: str, may_be_gone: bool = False) -> bytes | None:
    target = net.laptop.desk / "fetched"
    await insist(net.laptop, account, "get", *words, "-o", target, home=home, may_be_gone=may_be_gone)
    if not target.exists():
        return None
    data = target.read_bytes()
    target.unlink()
    return data
