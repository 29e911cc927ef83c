"""Release claims as a command would."""

from __future__ import annotations

from collections.abc import Sequence

from capsa.core.claims import make_release
from capsa.core.control.commands import EndClaims
from capsa.core.ids import ClaimId
from tests.homes import owner_keys
from tests.node.network import Client, Network


async def release(network: Network, client: Client, name: str, claims: Sequence[ClaimId]) -> None:
    home = network.home(name)
    note = make_release(owner_keys(home).signing, home.network, claims)
    await client.link.ask(EndClaims(note.signed))
