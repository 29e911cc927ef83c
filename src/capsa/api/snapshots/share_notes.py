"""Tell a command with locked keys whether it is certain that no shared cap reads a removed file.

Only the catalog shows that, and it is encrypted. So a command that has the keys notes the catalog heads at which it has
checked. If nothing was shared by then, the note outlasts this computer's own commits, because sharing removes it.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Iterable
from contextlib import asynccontextmanager
from typing import Final

import msgspec
from msgspec import Struct

from capsa.api.home.connection import CommandContext
from capsa.api.snapshots.notes import StateFiles
from capsa.client.bin.shares import has_shares
from capsa.client.catalog.current import CurrentContents, ask_heads
from capsa.core.catalog.heads import Head
from capsa.core.keystore.key_file import OpenKeystore

_SHARED: Final = "has-shared"
_CHECKED: Final = "shares-checked"


class _Heads(Struct, frozen=True, array_like=True):
    """Identifies a state of the owner's catalog, without keys."""

    own: bytes
    """The digest of this computer's newest catalog head; empty if it has none."""
    others: frozenset[bytes]
    """The digests of all other catalog heads."""
    sequences: dict[bytes, int]
    """The highest sequence number of each other computer. It also covers catalogs that were merged and have no head."""


async def is_known_unexposed(connection: CommandContext) -> bool:
    """Whether it is known that no shared cap reads a removed file. This needs no keys."""
    notes, heads = StateFiles(connection.home.root), await _ask_own_heads(connection)
    if not any(head.entries for head in heads):
        return True
    now = _identify(connection, heads)
    return any(
        checked == now if notes.read(_SHARED) else (checked.others, checked.sequences) == (now.others, now.sequences)
        for checked in notes.read_all(_CHECKED, _Heads)
    )


async def note_check(connection: CommandContext, contents: CurrentContents, *, is_exposed: bool) -> None:
    """Save the result of checking a catalog for removed files that a shared cap reads."""
    notes = StateFiles(connection.home.root)
    notes.remove(_CHECKED)
    if is_exposed:
        notes.write(_SHARED, b"yes")
    elif not (contents.open_gaps() or isinstance(connection.home.keystore(), OpenKeystore)):
        if not notes.read(_SHARED) and await has_shares(connection.link, contents):
            notes.write(_SHARED, b"yes")
            # On a full disk, the check alone would claim that nothing is shared.
            if not notes.read(_SHARED):
                return
        notes.write(_CHECKED, msgspec.msgpack.encode(_identify(connection, contents.heads)))


async def note_if_never_shared(connection: CommandContext) -> None:
    """Search the catalog for shares, unless a data directory already has a note or needs none."""
    notes = StateFiles(connection.home.root)
    if not (notes.read(_CHECKED) or notes.read(_SHARED) or isinstance(connection.home.keystore(), OpenKeystore)):
        contents = await connection.contents()
        if contents.open_gaps():
            return
        if await has_shares(connection.link, contents):
            notes.write(_SHARED, b"yes")
        else:
            notes.write(_CHECKED, msgspec.msgpack.encode(_identify(connection, contents.heads)))


@asynccontextmanager
async def noting_share(connection: CommandContext, *, is_current: bool) -> AsyncIterator[None]:
    """Wrap the commit that shares a file or folder. `is_current` says that it shares no earlier state."""
    notes, before = StateFiles(connection.home.root), _identify(connection, await _ask_own_heads(connection))
    was_unexposed = is_current and bool(notes.read(_CHECKED)) and await is_known_unexposed(connection)
    notes.remove(_CHECKED)
    notes.write(_SHARED, b"yes")
    yield
    heads = await _ask_own_heads(connection)
    now = _identify(connection, heads)
    is_only_commit = any(head.digest == now.own and before.own in (head.digest, head.previous) for head in heads)
    if was_unexposed and is_only_commit and now.others == before.others and notes.read(_SHARED):
        notes.write(_CHECKED, msgspec.msgpack.encode(now))


async def _ask_own_heads(connection: CommandContext) -> list[Head]:
    heads = (Head.parse(one, connection.home.network) for one in await ask_heads(connection.link, may_be_stale=True))
    return _of_owner(connection, heads)


def _of_owner(connection: CommandContext, heads: Iterable[Head]) -> list[Head]:
    return [head for head in heads if head.owner == connection.home.owner]


def _identify(connection: CommandContext, heads: Collection[Head]) -> _Heads:
    heads, device = _of_owner(connection, heads), connection.home.node
    own = max(((head.sequence, head.digest) for head in heads if head.device == device), default=(0, b""))[1]
    seen = [(one.device, one.sequence) for head in heads for one in head.seen]
    marks = sorted([*seen, *((head.device, head.sequence) for head in heads)])
    sequences = {bytes(other): sequence for other, sequence in marks if other != device}
    return _Heads(own, frozenset(head.digest for head in heads) - {own}, sequences)
