"""Complete the beginning of a key, as a shell does for paths."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from capsa.api.home.folder import Home
from capsa.api.home.running_node import link_to_node
from capsa.client.catalog.current import CurrentContents, Owner, ask_heads
from capsa.core.catalog.view import Siblings

if TYPE_CHECKING:
    from capsa.api.home.connection import Unlock


async def complete_key(root: Path, prefix: str, unlock: Unlock, limit: int) -> AsyncIterator[str]:
    """Yield up to `limit` keys and folders that begin with a prefix. Needs the home's running node, and starts none."""
    home = Home.open(root)
    with closing(link_to_node(home)) as link:
        owner = Owner(await unlock(home, link), home.network, home.node, 0)
        contents = await CurrentContents(link, owner, await ask_heads(link), {}).read()
        names = Siblings(contents.roots.values(), prefix)
        for _ in range(limit):
            if (name := await contents.drive(names.next_name())) is None:
                return
            yield name
