"""Restore all versions that the catalog had at an earlier time, using the old catalog heads that holders keep.

Nothing is removed: later versions stay in the history, below the restored versions. A repeated call restores whatever
is still missing.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Sequence
from typing import Final

from capsa.advice import advise
from capsa.client.batches import abatched
from capsa.client.bin.restorer import RESTORED_MAX, RestoreRequest
from capsa.client.catalog.contents import CatalogView
from capsa.client.catalog.current import Owner
from capsa.client.link import ControlClient
from capsa.client.puts.file_writer import FileWriter
from capsa.client.scan.jobs import Progress, Stored
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.heads import Head, open_root
from capsa.core.catalog.old_heads import LONGEST_STEP_SECONDS, by_device
from capsa.core.catalog.view import PathView
from capsa.core.control.catalog import FindOldHeads, FindReleased
from capsa.core.ids import ClaimId, NodeId
from capsa.core.messages import LIST_MAX, OldHeads
from capsa.core.text.times import rfc3339, show_moment
from capsa.errors import (
    CapsaError,
    FormatError,
    IntegrityError,
    LostConnectionError,
    NotFoundError,
    RefusedError,
    UnreachableError,
)

_SEARCH_ROUNDS_MAX: Final = 16
"""How many times are tried in the search for one that can be restored, before the start or end of the day is taken."""


class ThinnedOutError(NotFoundError):
    """The catalog of the requested time was thinned out or never copied, although those of nearby times are kept."""

    def __init__(self, times: Sequence[int]) -> None:
        choices = " or ".join(map(_show_time, times))
        super().__init__(
            "Nothing was restored, because the history of your catalog lacks the state of that time: it has been "
            "thinned out, or its copies were not updated then.",
            f"Give the nearest time that can be restored: {choices}.",
        )
        self.times = times
        """The nearest Unix times that can be restored: the earlier one, if there is any, and the later one."""


class PastContents(CatalogView):
    """The catalog of an earlier time."""

    def __init__(self, link: ControlClient, heads: Sequence[Head], dropped_since: int = 0) -> None:
        super().__init__(link, {})
        link.note_reader(self, heads)
        self.heads = heads
        """The last few catalog heads of each device before the chosen time, as far as nodes have kept them."""
        self.dropped_since = dropped_since
        """The Unix time at which a node's history of heads became full, so that these may be too old; else 0."""


async def read_past(
    link: ControlClient, owner: Owner, before: float, nodes: Sequence[NodeId] = ()
) -> tuple[PastContents, list[NodeId]]:
    """Return the catalog as it was before a Unix time, and the devices whose last catalog before then is unreadable.

    If `nodes` is given, only these nodes are trusted. Raises `NotFoundError` if no reachable node has a catalog that
    old, and `ThinnedOutError` if a catalog of that time has been thinned out or was never copied.
    """
    reply = await _ask_old_heads(link, int(before), nodes)
    if not reply.is_thinning_recorded:
        raise RefusedError(
            "The running node is an older version of capsa, which cannot tell whether the state of that time is kept.",
            advise("Run `capsa restart`, and try again."),
        )
    await _check_not_thinned(link, reply, int(before), nodes)
    if not reply.heads:
        raise NotFoundError(
            "No computer that answers knows what you had stored at that time.",
            f"The earliest time is {_show_time(await find_restorable_time(link, reply.first, nodes, later=True))}."
            if reply.first
            else "Ask the others to switch their computers on.",
        )
    past = PastContents(link, [Head.parse(signed, owner.network) for signed in reply.heads], reply.dropped_since)
    lacking, gone = list[NodeId](), list[bytes]()
    for heads in by_device(past.heads):
        for head in heads:
            if (failure := await _fetch_pages(link, owner, head)) is None:
                past.roots[head.device] = open_root(head, owner.keys)
                break
            if isinstance(failure, NotFoundError):
                gone.append(head.digest)
            if head is heads[0]:
                lacking.append(head.device)
    if gone:
        # A node that was offline may have kept a head which the others have thinned out, together with its pages.
        await _check_not_thinned(link, await _ask_old_heads(link, int(before), nodes, gone), int(before), nodes, gone)
    return past, lacking


async def _check_not_thinned(
    link: ControlClient, reply: OldHeads, before: int, nodes: Sequence[NodeId], without: Sequence[bytes] = ()
) -> None:
    """Raise `ThinnedOutError` if a reply says that the heads before a Unix time were thinned out."""
    if reply.thinned:
        earlier = await find_restorable_time(link, before - 1, nodes, later=False, without=without)
        later = await find_restorable_time(link, before - 1, nodes, later=True, without=without)
        has_earlier = bool((await _ask_old_heads(link, earlier + 1, nodes, without)).heads)
        raise ThinnedOutError([earlier, later] if has_earlier else [later])


async def find_restorable_time(
    link: ControlClient, time: int, nodes: Sequence[NodeId], *, later: bool, without: Sequence[bytes] = ()
) -> int:
    """Return the nearest Unix time, from `time` on or back, for whose state no thinned catalog head is needed.

    A time includes the heads that arrived during its second. Each device and each node has its own thinned periods,
    which may overlap. `without` has the digests of heads that cannot be read.
    """
    day = time - time % LONGEST_STEP_SECONDS
    for _ in range(_SEARCH_ROUNDS_MAX):
        if not (thinned := (await _ask_old_heads(link, time + 1, nodes, without)).thinned):
            return time
        time = max(one.end for one in thinned) if later else min(one.start for one in thinned) - 1
    return day + LONGEST_STEP_SECONDS - 1 if later else day - 1


async def _ask_old_heads(
    link: ControlClient, before: int, nodes: Sequence[NodeId], without: Sequence[bytes] = ()
) -> OldHeads:
    return await link.ask(FindOldHeads(max(0, before), tuple(nodes), tuple(without[:LIST_MAX])))


def _show_time(time: int) -> str:
    """Return a time in a form that can be pasted into a command, followed by the local time."""
    return f"{rfc3339(time)} ({show_moment(time, with_seconds=True)})"


async def _fetch_pages(link: ControlClient, owner: Owner, head: Head) -> CapsaError | None:
    """Fetch all pages of a catalog head's tree to the local node. Return the error if a page is not available."""
    try:
        async for _, page in CatalogView(link, {head.device: open_root(head, owner.keys)}).pages():
            await link.fetch(page.id, keep=True)
    except LostConnectionError:
        raise
    except (FormatError, IntegrityError, NotFoundError, UnreachableError) as error:
        return error
    return None


async def find_released(link: ControlClient, claims: Iterable[ClaimId]) -> set[ClaimId]:
    """Ask all members which of the claims were released. A thief can release claims without changing the catalog."""
    released = set[ClaimId]()
    for some in batched(list(claims), LIST_MAX):
        found = await link.ask(FindReleased(tuple(some), everywhere=True))
        released.update(some[index] for index in found.indexes)
    return released


async def rewind(files: FileWriter, past: CatalogView, folder: str, progress: Progress) -> AsyncIterator[Stored]:
    """Restore the versions that a folder had in the earlier catalog `past`, and yield each restored version's outcome.

    Errors are those of `BinRestorer.restore`.
    """
    async for views in abatched((view async for view in past.scan_folder(folder) if view.readable), RESTORED_MAX):
        today = await _look_up(files, views)
        there = [one for view in today.values() for one in (*view.versions, *view.metadata)]
        released = await find_released(files.recorder.link, (one.claim for one in there))
        kept = {(one.key, one.cap) for one in there if one.claim not in released}
        gone = [one for view in views for one in reversed(view.readable) if (one.key, one.cap) not in kept]
        failed, folders = set[str](), {one.cap for view in views for one in view.metadata}
        for some in batched([RestoreRequest(one, one.key) for one in gone], RESTORED_MAX):
            for stored in await files.restorer.reinstate(some, progress):
                if stored.error:
                    failed.add(stored.path)
                if stored.cap not in folders:
                    yield stored
        # Readers of current versions go by the latest summary, which a thief may have written.
        today = await _look_up(files, views, recent=True)
        for on_top in (_current, _metadata):
            covered = [
                RestoreRequest(one, one.key)
                for view in views
                for one in on_top(view)
                if one.key not in failed and [now.cap for now in on_top(today[one.key])] != [one.cap]
            ]
            for stored in await files.restorer.put_on_top(covered, progress) if covered else ():
                if stored.cap not in folders:
                    yield stored


async def _look_up(files: FileWriter, views: Sequence[PathView], *, recent: bool = False) -> dict[str, PathView]:
    return await (await files.catalog.contents()).look_up_all((view.path for view in views), recent=recent)


def _current(view: PathView) -> Sequence[VersionEntry]:
    return () if view.current is None else (view.current,)


def _metadata(view: PathView) -> Sequence[VersionEntry]:
    return view.metadata[:1]
