"""Join what two copies of a home added to one catalog: take a new chain, and bring both sides into it.

Each step is durable before the next, so a command that is killed, or finds no space, leaves the rest to the next one.
`capsa.core.catalog.chains` says why a new chain is needed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from capsa.client.catalog.current import Branch, CurrentContents
from capsa.client.catalog.folds import TakenOver
from capsa.core.catalog.branches import reconcile
from capsa.core.catalog.chains import ChainReply, ChangeChain, TellChain, closing_heads, is_closed, new_chain
from capsa.core.catalog.entry_copy import next_share
from capsa.core.catalog.folds import FOLDS_MAX, KEPT_APART, Fold
from capsa.core.catalog.heads import Head
from capsa.core.control.commands import Done, HeadLockTaken
from capsa.core.ids import NodeId
from capsa.errors import IntegrityError, NotFoundError, UnknownKindError, UnreachableError

if TYPE_CHECKING:
    from capsa.client.catalog.recorder import CatalogTransaction, Recorder
    from capsa.net.session import Session

_LEAVES_MAX: Final = 128
"""Leaves of at most 64 KiB that are written with one head: a catalog of a million files takes some forty heads."""
_PATIENCE_SECONDS: Final = 10.0


async def find_chain(recorder: Recorder) -> ChainReply:
    """Return which chain this home signs: its node's own, unless that has forked."""
    try:
        return await recorder.link.ask(TellChain(), ChainReply)
    except UnknownKindError:  # a node of an older capsa still runs
        return ChainReply(recorder.owner.device)


def has_forked(before: CurrentContents, device: NodeId) -> bool:
    """Whether this home can no longer build on the newest head of its chain without losing what other heads have."""
    newest = before.newest.get(device)
    if newest is None:
        return False
    return is_closed(newest) or any(
        head.device == device and branch is Branch.BEYOND for head, branch in before.branches.items()
    )


async def take_chain(recorder: Recorder, session: Session) -> None:
    """Make a new chain, and have the home's node keep it before a head is signed."""
    owner = recorder.owner
    created = int(recorder.clock.now())
    device, statements = new_chain(owner.keys, owner.network, recorder.new_seed(), created)
    await recorder.link.ask_on(session, ChangeChain(device, statements), Done)


def settled(before: CurrentContents, device: NodeId) -> list[Fold]:
    """Return the heads of this home's chain that the newest one has all of, or whose pages are lost everywhere."""
    done = (Branch.CONTAINED, Branch.LOST)
    return [Fold(head.digest, head.entries) for head, branch in before.branches.items() if branch in done][:FOLDS_MAX]


async def join_branches(transaction: CatalogTransaction, taken: HeadLockTaken, ended: Sequence[bytes]) -> bool:
    """Take over a share of the catalogs of chains that this home has left, or close these when nothing remains.

    So it does with what the newest head of another device lacks: a copy of that home may never run again, and the other
    one releases pages that both need. Whether a head was published, for which the head lock must be taken anew.
    """
    before, chain = transaction.before, transaction.chain
    heads = [head for head in before.all_heads if head.device in ended and not is_closed(head)]
    if ended and not heads:
        newest = before.newest.get(chain)
        if newest is not None and newest.digest == taken.complete:
            await transaction.end_chains([NodeId(device) for device in ended])
    heads += [
        head
        for head, branch in before.branches.items()
        if branch is Branch.BEYOND and head.device not in (chain, *ended)
    ]
    shares = await _next_shares(before, taken, chain, heads)
    if shares:
        await transaction.merge(shares)
    return bool(shares)


async def _next_shares(
    before: CurrentContents, taken: HeadLockTaken, chain: NodeId, heads: Sequence[Head]
) -> list[TakenOver]:
    """Return entries of one of these catalogs: the first that can be read."""
    begun = {fold.head: fold.entries for fold in taken.folds}
    into = before.roots.get(chain)
    for head in heads:
        start, source = begun.get(head.digest, 0), before.root_of(head)
        if start == KEPT_APART:
            continue
        with suppress(IntegrityError, UnreachableError, TimeoutError):
            async with asyncio.timeout(_PATIENCE_SECONDS):
                try:
                    share = await before.drive(next_share(into, source, start, _LEAVES_MAX))
                    entries = await before.drive(reconcile(into, source, share.entries))
                except NotFoundError:  # no member has these pages: what can be read of them was taken over
                    return [TakenOver(Fold(head.digest, head.entries))]
                done = start + len(share.entries) if share.entries else head.entries
                return [TakenOver(Fold(head.digest, done), tuple(entries))]
    return []


def closing(recorder: Recorder, devices: Sequence[NodeId]) -> ChangeChain:
    """Return the ends of these chains."""
    owner = recorder.owner
    heads = (head for device in devices for head in closing_heads(owner.keys, owner.network, device))
    return ChangeChain(ends=tuple(head.signed for head in heads))
