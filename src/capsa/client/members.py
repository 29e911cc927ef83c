"""Read who the members are from the home's node, and publish statements that change it."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from capsa.client.link import ControlClient
from capsa.core.control.members import ListStatements, PublishStatements, StatementList, StatementsPublished
from capsa.core.control.packs import AllowedFormats, TellForms
from capsa.core.ids import NetworkId
from capsa.core.members.roster import Roster
from capsa.core.members.statements import read_statement
from capsa.core.signatures import Signed, decode_signed, encode_signed
from capsa.errors import FormatError, UnknownKindError


async def read_statements(link: ControlClient) -> list[Signed]:
    """Return all statements that the home's node knows, in the order of their digests, except malformed ones.

    Nodes keep those, too, if their kind is one that an older capsa passes on unread.
    """
    statements: list[Signed] = []
    last = b""
    while True:
        reply = await link.ask(ListStatements(last), StatementList)
        for signed in map(decode_signed, reply.statements):
            with suppress(FormatError):
                read_statement(signed)
                statements.append(signed)
        if not reply.last:
            return statements
        last = reply.last


async def read_roster(link: ControlClient, network: NetworkId) -> Roster:
    """Return the members and their devices, as the home's node knows them."""
    return Roster.evaluate(network, await read_statements(link))


def roster_of(network: NetworkId, statements: Iterable[bytes]) -> Roster:
    """Return the members according to some verified statements, as they are stored."""
    return Roster.evaluate(network, map(decode_signed, statements))


async def publish(link: ControlClient, statements: Iterable[Signed]) -> int:
    """Have the home's node take in statements durably; return how many other nodes were told at once.

    Raises `FormatError` or `SignatureError` if one is invalid, and none is taken in then.
    """
    message = PublishStatements(tuple(map(encode_signed, statements)))
    return (await link.ask(message, StatementsPublished)).told


async def ask_forms(link: ControlClient) -> AllowedFormats:
    """Return for whom packs and compact pages may be written; an older node in this home allows neither."""
    try:
        return await link.ask(TellForms(), AllowedFormats)
    except UnknownKindError:
        return AllowedFormats()
