"""Encrypt files and send their blocks to the local node: small files together, and each large file as a stream."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import closing
from functools import partial
from typing import Final, TypeAlias

from msgspec import Struct

from capsa.client.claim.journal import Journal, OpenPut
from capsa.client.claim.signer import Block, OpenClaim, Signer, store_small_blocks
from capsa.client.commit.changes import NewVersion
from capsa.client.encode.local_copy_dropper import LocalCopyDropper
from capsa.client.encode.sealer import Chunk, FileSealer, SealedFile, SealOptions, seal_small
from capsa.client.encode.upload import BUFFERS, Buffers, Upload
from capsa.client.link import ControlClient
from capsa.client.scan.jobs import Planned, Progress, PutOptions, StoragePolicy, Stored
from capsa.client.scan.sources import Fingerprint, Source
from capsa.core.batches import MEASURED_SECONDS, batch_size_for_rate
from capsa.core.catalog.entries import Packing
from capsa.core.catalog.notes import describe, with_packing
from capsa.core.claims import PART_BLOCKS_MAX
from capsa.core.control.commands import Route
from capsa.core.encryption import sealed_size
from capsa.core.files.names import last_part
from capsa.core.files.pages import Shape
from capsa.core.meters import RecentRate
from capsa.errors import CapsaError, NoSpaceError
from capsa.runtime import Clock, Lane, Workers, flat_task_group

FILES_TOGETHER: Final = 256
"""The maximum number of files that one job in a worker thread opens and, if they are small, encrypts."""
SIZE_TOGETHER: Final = 1792 * 1024
"""The maximum total size of the small files in one message, which then fits into 2 MiB after encryption.

Larger messages would take long to be forwarded.
"""
SENT_AT_ONCE: Final = 3
"""The maximum number of batches of files that are sent concurrently."""

_Found: TypeAlias = "SealedFile | OpenedSource | CapsaError"


class Draft(NewVersion, kw_only=True):
    """A file of a put whose blocks are on the local node, and that has yet to be committed to the catalog."""

    policy: StoragePolicy
    fingerprint: Fingerprint | None
    growing: bool
    """Whether the source file had more bytes than were read."""

    @property
    def path(self) -> str:
        return self.entry.key


class Task(Struct, frozen=True):
    """A file to encrypt and send, with its record in the journal and its storage policy."""

    opening: OpenPut
    policy: StoragePolicy

    @property
    def path(self) -> str:
        return self.opening.job.path

    @property
    def size(self) -> int | None:
        return self.opening.job.size

    def new_claim(self) -> OpenClaim:
        return OpenClaim(self.opening.claim, self.policy.copies, self.policy.retain_until)

    def draft(
        self, file: SealedFile, claim: OpenClaim, blocks: int, new_bytes: int, packing: Packing | None = None
    ) -> Draft:
        """Return the uncommitted version for this task's file, once its blocks are on the local node."""
        entry = file.entry(self.path, claim, blocks=blocks)
        entry = describe(with_packing(entry, packing) if packing else entry, self.opening.job.attributes)
        return Draft(entry, claim, new_bytes, policy=self.policy, fingerprint=file.fingerprint, growing=file.growing)


PackSend: TypeAlias = Callable[[Sequence[Task], PutOptions, Progress], Awaitable[Sequence[Draft | Stored]]]
"""A function that stores files in shared packs, and returns each file's uncommitted version or its error."""


class OpenedSource(Struct, frozen=True):
    """A source to be streamed, and how to encrypt it."""

    source: Source
    seal_options: SealOptions


class Sender:
    """Encrypts files, and sends their blocks to the local node."""

    def __init__(
        self,
        link: ControlClient,
        signer: Signer,
        journal: Journal,
        dropper: LocalCopyDropper,
        *,
        workers: Workers,
        clock: Clock,
        shape: Shape,
    ) -> None:
        self._link = link
        self._signer = signer
        self._workers = workers
        self._clock = clock
        self._journal = journal
        self._dropper = dropper
        self._shape = shape
        self._buffers = Buffers(BUFFERS, sealed_size(shape.chunk_size))

    async def send(
        self,
        jobs: Sequence[Planned],
        options: PutOptions,
        progress: Progress,
        pack: PackSend | None = None,
    ) -> list[Draft | Stored]:
        """Encrypt files, and send their blocks to the local node and to the reachable holders.

        Returns a draft to commit or an error for each file, in order. Encryption and sending overlap. If the local disk
        is full, all files are abandoned. If `pack` is given, it stores all files that are not private.
        """
        openings = await self._open(jobs, packed=pack is not None)
        tasks = [Task(opening, policy) for opening, (_, policy) in zip(openings, jobs, strict=True)]
        outcomes: dict[str, Draft | Stored] = {}
        slots = asyncio.Semaphore(SENT_AT_ONCE)

        async def send(some: Sequence[Task], found: Sequence[_Found]) -> None:
            try:
                async for outcome in self._send(some, found, options, progress):
                    outcomes[outcome.path] = outcome
            finally:
                slots.release()

        try:
            if pack is not None and (packed := [task for task in tasks if not task.policy.private]):
                outcomes |= {one.path: one for one in await pack(packed, options, progress)}
                tasks = [task for task in tasks if task.policy.private]
            async with flat_task_group() as group:
                for batch in in_batches([task.size for task in tasks], self._shape.inline_max):
                    some = tasks[batch]
                    await slots.acquire()
                    found = await self._workers.run(Lane.SEAL, self.read_all, some, _seal_small, self._shape.inline_max)
                    group.create_task(send(some, found))
        except NoSpaceError:
            await self._signer.give_up([opening.claim for opening in openings])
            raise
        return [outcomes[job.path] for job, _ in jobs]

    async def _open(self, jobs: Sequence[Planned], *, packed: bool) -> list[OpenPut]:
        opened: dict[str, OpenPut] = {}
        for private in (False, True):
            if some := [job for job, policy in jobs if policy.private is private]:
                puts = await self._journal.open(some, private=private, counted=packed and not private)
                opened |= {one.job.path: one for one in puts}
        return [opened[job.path] for job, _ in jobs]

    async def _send(
        self, tasks: Sequence[Task], found: Sequence[_Found], options: PutOptions, progress: Progress
    ) -> AsyncIterator[Draft | Stored]:
        """Send the small files together, and stream the others."""
        small = [(task, file) for task, file in zip(tasks, found, strict=True) if isinstance(file, SealedFile)]
        for draft in await self.send_small(small, spread=options.wait, route=options.route):
            progress(draft.entry.size)
            yield draft
        for task, one in zip(tasks, found, strict=True):
            if isinstance(one, CapsaError):
                yield Stored(task.path, error=one)
            elif isinstance(one, OpenedSource):
                yield await self.stream(task, one, options, progress)

    def _seal_options(self, opening: OpenPut) -> SealOptions:
        """Return how to encrypt a file that is about to be opened."""
        now_ns = int(self._clock.now() * 1e9)
        return SealOptions(
            opening.secret, last_part(opening.job.path), now_ns, self._shape, opening.job.folder_metadata
        )

    def read_all[R](
        self, tasks: Sequence[Task], read: Callable[[Task, OpenedSource], R], size_max: int
    ) -> list[R | OpenedSource | CapsaError]:
        """Open files, and call `read` on those of up to `size_max` bytes.

        Returns for each file the result of `read`, the open file if it is larger, or its error.
        """
        found: list[R | OpenedSource | CapsaError] = []
        for task in tasks:
            try:
                # The options are made first, because they must record a time from before the file was opened.
                seal_options = self._seal_options(task.opening)
                source = task.opening.job.open()
                if source.size is None or source.size > size_max:
                    found.append(OpenedSource(source, seal_options))
                    continue
                with closing(source):
                    found.append(read(task, OpenedSource(source, seal_options)))
            except CapsaError as error:
                found.append(error)
        return found

    async def send_small(self, small: Sequence[tuple[Task, SealedFile]], *, spread: bool, route: Route) -> list[Draft]:
        """Send single-block files to the local node together, and return their uncommitted versions.

        If `spread` is false, other nodes are first asked whether they have the blocks already.
        """
        if not small:
            return []
        roots = [Block.of(page) for _, file in small for page in file.pages]
        copies = max(task.policy.copies for task, _ in small)
        new = await store_small_blocks(self._link, small[0][0].opening.claim, copies, roots, spread=spread, route=route)
        drafts = []
        for (task, file), root in zip(small, roots, strict=True):
            (claim := task.new_claim()).unsigned.append(root.sized)
            drafts.append(task.draft(file, claim, 1, len(root.data) if root.id in new else 0))
        return drafts

    async def stream(
        self, task: Task, opened: OpenedSource, options: PutOptions, progress: Progress, *, ask: bool = False
    ) -> Draft | Stored:
        """Encrypt and send one file in unpacked blocks; return its uncommitted version, or its error.

        With `ask`, the other nodes get only the blocks that they report as missing.
        """
        try:
            return await self._stream_once(task, opened, options, progress, spread=options.wait and not ask)
        except FileFailedError as failed:
            # A stream cannot be read again, so no later put could reuse the blocks of this failed put.
            if not task.opening.job.repeatable:
                await self._signer.give_up([task.opening.claim])
            return Stored(task.path, error=failed.reason)

    async def _stream_once(
        self, task: Task, opened: OpenedSource, options: PutOptions, progress: Progress, *, spread: bool
    ) -> Draft:
        sealer = FileSealer(opened.source, opened.seal_options)
        try:
            async with Upload(
                self._link,
                self._signer,
                claim := task.new_claim(),
                wait=options.wait,
                spread=spread,
                ask_first=task.opening.job.repeatable,
                part_blocks=sys.maxsize if options.upload else PART_BLOCKS_MAX,
                per_message=self._link.blocks_per_message,
                route=options.route,
            ) as upload:
                make_room = None if options.local_copy else partial(self._dropper.make_room, upload, task.opening.claim)
                await self._send_chunks(sealer, upload, progress, make_room, stream=not task.opening.job.repeatable)
                while opened.source.growing and await self.reading(sealer.prove):
                    pass
                file = await self.reading(sealer.finish)
                upload.add_pages(file.pages)
        finally:
            opened.source.close()
        self._link.blocks_per_message = upload.per_message
        return task.draft(file, claim, upload.blocks, upload.new_bytes)

    async def _send_chunks(
        self,
        sealer: FileSealer,
        upload: Upload,
        progress: Progress,
        make_room: Callable[[], Awaitable[None]] | None,
        *,
        stream: bool,
    ) -> None:
        """Encrypt and send each batch of chunks while the next one is read, so that two cores share the work.

        The chunks of a slow `stream` do not wait for each other.
        """
        rate, now = RecentRate(MEASURED_SECONDS), asyncio.get_running_loop().time

        def together() -> int:
            return min(upload.per_message, batch_size_for_rate(rate.at(now()))) if stream else upload.per_message

        async def send(chunks: Sequence[Chunk]) -> None:
            if make_room is not None:
                await make_room()
            upload.add_pages(await upload.seal_and_add(chunks, sealer.seal, self._buffers, self._workers))
            progress(sum(chunk.length for chunk in chunks))

        sending: asyncio.Task[None] | None = None
        while not sealer.ended and (chunks := await self.reading(sealer.read, together())):
            rate.note(sum(chunk.length for chunk in chunks), now())
            if sending is not None:
                await sending
            sending = upload.start(send(chunks))
        if sending is not None:
            await sending

    async def reading[**P, R](self, fn: Callable[P, R], *args: P.args, **kwargs: P.kwargs) -> R:
        """Run a blocking read in a worker thread. An error becomes a `FileFailedError`, which fails only that file."""
        try:
            return await self._workers.run(Lane.SEAL, fn, *args, **kwargs)
        except CapsaError as error:
            raise FileFailedError(error) from None


def _seal_small(task: Task, opened: OpenedSource) -> SealedFile:
    return seal_small(opened.source, opened.source.size or 0, opened.seal_options)


def in_batches(sizes: Sequence[int | None], small_max: int, size_max: int = SIZE_TOGETHER) -> Iterator[slice]:
    """Split a list of file sizes into slices with a bounded number of files and bytes.

    A file that is larger than `small_max` bytes, or of unknown size, counts as `small_max`, because it is streamed
    later.
    """
    start = total = 0
    for index, size in enumerate(sizes):
        counted = small_max if size is None else min(size, small_max)
        if index > start and (index - start == FILES_TOGETHER or total + counted > size_max):
            yield slice(start, index)
            start, total = index, 0
        total += counted
    if start < len(sizes):
        yield slice(start, len(sizes))


class FileFailedError(CapsaError):
    """One file could not be read or encrypted. The put continues with the other files."""

    def __init__(self, reason: CapsaError) -> None:
        super().__init__(reason.message, reason.advice)
        self.reason = reason
