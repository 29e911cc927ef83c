"""Control messages that publish and list the signed membership statements."""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from msgspec import Meta

from capsa.core.messages import Blob, Blobs, Count, Message, Request

PUBLISHED_MAX: Final = 64
"""The maximum number of membership statements in one `PublishStatements` request."""

Digest: TypeAlias = Annotated[bytes, Meta(max_length=32)]


class PublishStatements(Request["StatementsPublished"], frozen=True, array_like=True):
    """Durably store membership statements that the owner signed, and send them to all connected members at once.

    The reply is `StatementsPublished`. Repeating the request only sends the statements again.
    """

    code = 206
    statements: Annotated[tuple[Blob, ...], Meta(max_length=PUBLISHED_MAX)]


class StatementsPublished(Message, frozen=True, array_like=True):
    """The number of other nodes that were sent the new statements. The remaining nodes learn them by gossip."""

    code = 207
    told: Count


class ListStatements(Request["StatementList"], frozen=True, array_like=True):
    """List all membership statements that the node knows, sorted by digest. `after` is the pagination cursor."""

    code = 208
    after: Digest = b""


class StatementList(Message, frozen=True, array_like=True):
    """One page of membership statements. `last` is the cursor for the next page, and is empty at the end."""

    code = 209
    statements: Blobs
    last: Digest
