"""Read the network's membership from the local node, and publish the signed statements that change it."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from capsa.client.link import ControlClient
from capsa.core.control.members import ListStatements, PublishStatements
from capsa.core.ids import NetworkId
from capsa.core.members.roster import Roster
from capsa.core.members.statements import read_statement
from capsa.core.signatures import Signed, decode_signed, encode_signed
from capsa.errors import FormatError


async def read_statements(link: ControlClient) -> list[Signed]:
    """Return all well-formed membership statements that the local node knows, ordered by digest.

    A node may also store malformed statements, of kinds that an older capsa passes on unread.
    """
    statements: list[Signed] = []
    last = b""
    while True:
        reply = await link.ask(ListStatements(last))
        for signed in map(decode_signed, reply.statements):
            with suppress(FormatError):
                read_statement(signed)
                statements.append(signed)
        if not reply.last:
            return statements
        last = reply.last


async def read_roster(link: ControlClient, network: NetworkId) -> Roster:
    """Return the members and their devices, as the local node knows them."""
    return Roster.evaluate(network, await read_statements(link))


async def publish(link: ControlClient, statements: Iterable[Signed]) -> int:
    """Have the local node store membership statements durably; return how many nodes it forwarded them to.

    If any statement is invalid, this raises `FormatError` or `SignatureError`, and none is stored.
    """
    message = PublishStatements(tuple(map(encode_signed, statements)))
    return (await link.ask(message)).told
