"""Messages from a home's commands to its node about the statements that say who is a member."""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from msgspec import Meta

from capsa.core.messages import Blob, Blobs, Count, Message

PUBLISHED_MAX: Final = 64
"""Statements that a command publishes at once."""

Digest: TypeAlias = Annotated[bytes, Meta(max_length=32)]


class PublishStatements(Message, frozen=True, array_like=True):
    """Take in what this home's owner signed, durably, and tell all connected members at once.

    The reply is `StatementsPublished`. A repeat does nothing but tell them again.
    """

    code = 206
    statements: Annotated[tuple[Blob, ...], Meta(max_length=PUBLISHED_MAX)]


class StatementsPublished(Message, frozen=True, array_like=True):
    """How many other nodes were told; the rest learn it from them."""

    code = 207
    told: Count


class ListStatements(Message, frozen=True, array_like=True):
    """Ask for all statements that the node knows, in the order of their digests, from after this one on."""

    code = 208
    after: Digest = b""


class StatementList(Message, frozen=True, array_like=True):
    """As many statements as fit; `last` is the digest to go on after, empty at the end."""

    code = 209
    statements: Blobs
    last: Digest
