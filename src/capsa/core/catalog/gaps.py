"""Read a catalog although some of its pages are unavailable, and tell the user that the result is incomplete.

Entries are only ever added, so any part of any tree of a device is a part of its newest catalog. A reader may therefore
take the union of all that is left: it may lack versions and removals, but it has nothing that was not written.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, MutableMapping
from typing import Final

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import Hint, advise, at_terminal, join_advice
from capsa.core.catalog.pages import Child, Inner, Page, PageRef, Steps, fetch_root
from capsa.core.ids import BlockId, NodeId, format_id
from capsa.core.members.names import ID_SHOWN
from capsa.core.text.quantities import join
from capsa.errors import IncompleteError, PartialResultError

_CONTEXT: Final = b"capsa/1 pruned page"


class Gap(Struct, frozen=True):
    """Another device of the owner whose newest catalog cannot be read in full."""

    device: NodeId
    name: str = ""
    revoked: bool = False

    @property
    def called(self) -> str:
        """Return the computer's name for messages, or its shortened id if it has no name."""
        return self.name or format_id(self.device)[:ID_SHOWN]


def matters(*, revoked: bool, lost: bool, complete_missing: bool) -> bool:
    """Whether the user must be told that a part of a device's catalog is unreadable, or it can be skipped silently.

    They are always reported for a current device. For a revoked device, they are reported only if a fully replicated
    head lacks pages too (`complete_missing`), and the pages are not known to be lost. Then the holders are merely
    offline, and an empty listing would mislead. The health status reports lost pages
    (`capsa.core.health.lost_catalogs`).
    """
    return not revoked or (complete_missing and not lost)


def describe(gaps: Iterable[Gap]) -> str:
    """Return a clause for a message that says which computers' catalogs cannot be read."""
    return f"the newest catalog from {join([gap.called for gap in gaps])} cannot be read"


def remedy(gaps: Iterable[Gap]) -> Hint:
    """Return advice on what to do about other computers' catalogs that cannot be read."""
    if not (members := [gap for gap in gaps if not gap.revoked]):
        return advise(
            "Try again when the computers with its copies are on. If they are gone for good, `capsa revoke NAME` "
            "ends the wait for them.",
            web="Try again when the computers with its copies are on. If they are gone for good, remove them under "
            "Network.",
        )
    if_lost = (advise_if_lost(gap.device, gap.called if members[1:] else "it") for gap in members)
    return join_advice("Switch on that computer, or those with its copies.", *if_lost)


def advise_if_lost(device: bytes, name: str) -> Hint:
    """Say what to do about a lost computer of the owner: only a replacement takes over its backups."""
    short = format_id(device)[:ID_SHOWN]
    return advise(
        "If {name} is lost, run `capsa recover --replaces={short}` if this computer replaces it, or else "
        "`capsa revoke {short}`.",
        web="If {name} is lost, replace it, or remove it under Network.",
        name=name,
        short=short,
    )


def incomplete(
    gaps: Iterable[Gap], consequence: str = "The result may be incomplete or out of date", *, is_done: bool = False
) -> IncompleteError:
    """Return the error that names the computers with unreadable catalogs, and states the consequence.

    `is_done` says that a change was made nevertheless, so that the error is not retryable.
    """
    gaps = tuple(gaps)
    error = (PartialResultError if is_done else IncompleteError)(f"{consequence}: {describe(gaps)}.", remedy(gaps))
    error.devices = tuple(format_id(gap.device) for gap in gaps)
    return error


def refuse_read(gaps: Iterable[Gap]) -> IncompleteError:
    """Return the error for a frontend whose protocol cannot deliver a result and call it incomplete too."""
    error = incomplete(gaps, "Files may be missing or out of date")
    error.advice += at_terminal("Meanwhile, capsa's commands get and restore deliver what can be read.")
    return error


def prune(root: PageRef, missing: Container[BlockId], made: MutableMapping[BlockId, Page]) -> Steps[PageRef | None]:
    """Return the root of an in-memory version of a catalog tree that leaves out the missing pages.

    The result is `root` itself if no page is missing, and None if nothing is left. Inner pages that lost children are
    added to `made`, under ids that no real block has. No leaf is read, unless it is the root.
    """
    if root.id in missing:
        return None
    page = yield from fetch_root(root)
    if not isinstance(page, Inner):
        return root
    left = yield from _pruned(root, page, missing, made)
    return None if left is None else left.page


def _pruned(
    ref: PageRef, page: Inner, missing: Container[BlockId], made: MutableMapping[BlockId, Page]
) -> Steps[Child | None]:
    children: list[Child] = []
    for child in page.items:
        if child.page.id in missing:
            continue
        below = (yield from fetch_root(child.page)) if page.height > 1 else None
        left = (yield from _pruned(child.page, below, missing, made)) if isinstance(below, Inner) else child
        if left is not None:
            children.append(left)
    if not children:
        return None
    if tuple(children) != page.items:
        page = Inner(page.height, tuple(children))
        ref = replace(ref, id=BlockId(blake3(b"".join([_CONTEXT, *(child.page.id for child in children)])).digest()))
        made[ref.id] = page
    return Child(*page.first, ref, page.entries)
