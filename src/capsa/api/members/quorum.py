"""Ask whether the owner's hosts have a quorum, and override a majority that is lost."""

from __future__ import annotations

from collections.abc import Collection

from capsa.api.home.connection import CommandContext
from capsa.client.link import ControlClient
from capsa.core.ids import NodeId
from capsa.core.quorum.messages import CheckQuorum, OverrideQuorum
from capsa.errors import IncompleteError, NoQuorumError


async def find_quorum_fault(link: ControlClient, *, without: Collection[NodeId] = ()) -> str:
    """Return why the hosts that are online are no quorum; empty if they are one, or if this computer requires none.

    `without` has hosts that are about to be revoked.
    """
    try:
        await link.ask(CheckQuorum(tuple(sorted(without))))
    except NoQuorumError as error:
        return error.message
    return ""


async def override_majority(connection: CommandContext) -> str:
    """Let the unrevoked hosts form a quorum by themselves; return why reads still fail, or an empty text."""
    try:
        await connection.link.ask(OverrideQuorum())
        await connection.contents()
    except (NoQuorumError, IncompleteError) as error:
        return error.message
    return ""
