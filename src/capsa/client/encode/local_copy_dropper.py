"""Put files without keeping a local copy: store a window of data, drop its local copy, and only then store more."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from contextlib import suppress
from typing import Final, Protocol, TypeAlias

from msgspec.structs import replace

from capsa.client.batches import abatched
from capsa.client.commit.recorder import Recorder
from capsa.client.copies.counts import BATCH_MAX, ask_copies
from capsa.client.encode.roots import RootReader
from capsa.client.needs.offload import FileOffloader, advice_for, ask_room
from capsa.client.scan.jobs import Batches, Job, Progress, PutOptions, Stored, ignore_progress
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.commands import Route
from capsa.core.control.status import Status
from capsa.core.copies.offload import TINY_SIZE_MAX, Offload, OffloadReply, OffloadStep, window_size
from capsa.core.ids import ClaimId
from capsa.core.text.quantities import count_of
from capsa.errors import IntegrityError, NoSpaceError, NotFoundError

_STREAMED_WINDOW_SIZE: Final = 32 * 1024 * 1024
"""The fewest bytes that a put sends straight to the targets at a time, because each window ends with a flush."""

Put: TypeAlias = Callable[[Iterable[Job], PutOptions, Progress], AsyncIterator[Stored]]


class Claiming(Protocol):
    """An upload of a large file whose blocks can be claimed (pinned) midway, so that their local copies can go."""

    async def claim_above(self, size: int, /) -> bool:
        """Sign a claim (pin) for the blocks sent so far, if they total `size` bytes or are numerous.

        Returns whether it did so.
        """
        ...


class LocalCopyDropper:
    """Deletes the local copies of a put's files as soon as their remote copies are verified."""

    def __init__(self, recorder: Recorder, roots: RootReader) -> None:
        self._recorder = recorder
        self._link = recorder.link
        self._roots = roots
        self._window = 0
        self._next_parts: dict[ClaimId, int] = {}
        self._short: OffloadReply | None = None
        self._to_targets = False
        self._staying = set[ClaimId]()
        """The claims whose data keeps its local copy, because no backup target could take it."""

    async def put(
        self, put: Put, jobs: Iterable[Job], options: PutOptions, progress: Progress
    ) -> AsyncIterator[Stored]:
        """Store files in batches by calling `put`, and drop each batch's local copies."""
        room = await ask_room(self._link)
        self._window, options = window_size(room.room), replace(options, wait=True)
        if room.to_targets and not options.needs_holder:
            options = replace(options, route=Route.TARGETS, is_disk_full=self._window < _STREAMED_WINDOW_SIZE)
            self._window = max(self._window, _STREAMED_WINDOW_SIZE)
        batches, self._to_targets = Batches(jobs, self._window), room.to_targets
        try:
            # A request without claims drops nothing, but makes the node compact its block store first.
            await self._drop_local_copies((), 1)
            while batch := await batches.next():
                done = {one.path: one async for one in put(batch, options, progress)}
                # The node cannot repair a file that all holders have lost, so it is read again from the original
                # folder.
                lost = [job for job in batch if job.repeatable and not (done[job.path].local or done[job.path].durable)]
                if lost and room.takers:
                    done |= {one.path: one async for one in put(lost, replace(options, reread=True), ignore_progress)}
                droppable = (
                    path for path, one in done.items() if one.local and can_drop_local_copy(one, self._to_targets)
                )
                gone = await self.drop_files(list(droppable))
                for path, one in done.items():
                    yield self._without_local_copy(one) if path in gone else one
        except NoSpaceError as error:
            if (short := self._short) is None:
                raise
            if self._to_targets:
                why = "This disk is full: local copies are kept until a target has the files."
                raise NoSpaceError(why, "Connect a target that has space, and back up again.") from error
            why = (
                f"local copies are kept until the files are on {count_of(short.wanted, 'other node')}, and they are "
                f"on {short.durable}"
            )
            hint = advice_for(short, await self._link.ask(Status()))
            raise NoSpaceError(f"This disk is full: {why}.", hint) from error

    def _without_local_copy(self, stored: Stored) -> Stored:
        # The copy on a target counts as this computer's copy, so the numbers of copies do not change.
        if self._to_targets:
            return replace(stored, local=False)
        return replace(stored, local=False, durable=stored.durable - 1, wanted=stored.wanted - 1)

    async def make_room(self, upload: Claiming, claim: ClaimId) -> None:
        """Free disk space during a large file's upload: pin the blocks sent so far, and drop their local copies.

        This does nothing until the blocks fill the disk space that the put may use at a time.
        """
        if await upload.claim_above(self._window):
            self._next_parts[claim] = await self._drop_local_copies([claim], self._next_parts.get(claim, 0))

    async def drop_folder(self, folder: str) -> int:
        """Drop the local copies of a folder's stored files; return the bytes of current files that stay local."""
        room, contents, staying = await ask_room(self._link), await self._recorder.contents(), 0
        self._to_targets = room.to_targets
        current = (view.current async for view in contents.scan_folder(folder) if view.current)
        async for versions in abatched((one async for one in current if _is_worth_dropping(one)), BATCH_MAX):
            paths = [one.key for one in versions if one.copies or self._to_targets]
            gone = await self.drop_files(paths)
            staying += sum(one.size for one in versions if one.key not in gone)
        return staying

    async def drop_files(self, paths: Sequence[str]) -> set[str]:
        """Drop the local copies of all versions of the paths; return those whose current version was dropped."""
        if not paths:
            return set()
        contents, home = await self._recorder.contents(), self._recorder.owner.device
        views = (await contents.look_up_all(paths)).values()
        versions = [view.current for view in views if view.current]
        # Record in the journal which files are private now, while their root pages are still on this computer.
        await self._roots.find_private(versions)
        claims = await FileOffloader(self._link, contents, home=home, small=TINY_SIZE_MAX).claims_of(views)
        for some in batched(claims, BATCH_MAX):
            await self._drop_local_copies(some)
        if self._to_targets:
            staying, self._staying = self._staying, set()
            return {version.key for version in versions if version.claim not in staying}
        return {
            one.version.key for one in await ask_copies(self._link, versions, home=home, prove=False) if one.offloaded
        }

    async def _drop_local_copies(self, claims: Sequence[ClaimId], part: int = 0) -> int:
        """Have the node drop the local copies of claims, and wait until the disk space is free.

        `part` is the number of the first claim part to process. The result is the number at which to continue.
        """
        # A damaged claim part must not fail the put. The node fetches that part again.
        with suppress(IntegrityError, NotFoundError):
            while (reply := await self._link.ask(Offload(tuple(claims), OffloadStep.DROP_LOCAL_COPY, part))).part:
                part, self._short = reply.part, reply if reply.short else self._short
                self._staying.update(claims[place] for place in reply.short if self._to_targets)
        return part


def _is_worth_dropping(version: VersionEntry) -> bool:
    return version.packing is not None or version.size > TINY_SIZE_MAX


def can_drop_local_copy(stored: Stored, to_targets: bool = False) -> bool:
    """Whether a backup with `--local-copy no` may drop the local copy of this stored file."""
    # Even a tiny packed file must be dropped, because its claim would keep the whole pack on this computer.
    is_packed = stored.cap is not None and stored.cap.stored > 0
    return stored.error is None and (is_packed or stored.size > TINY_SIZE_MAX) and (stored.wanted > 1 or to_targets)
