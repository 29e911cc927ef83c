"""Connect the parts that store an owner's files and change their catalog. `capsa.client.puts.pipeline` is one put."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable

from capsa.client.bin.restorer import BinRestorer
from capsa.client.catalog.contents import CatalogPageCache
from capsa.client.catalog.current import Owner
from capsa.client.changes.detector import ChangeDetector
from capsa.client.claim.journal import Journal
from capsa.client.claim.signer import Signer
from capsa.client.commit.recorder import Recorder
from capsa.client.commit.removal import Remover
from capsa.client.commit.writer import Catalog
from capsa.client.encode.intake import Destination, Intake, IntakeBuffers
from capsa.client.encode.local_copy_dropper import LocalCopyDropper
from capsa.client.encode.pack_writer import PackWriter
from capsa.client.encode.roots import RootReader
from capsa.client.encode.sender import Draft, Sender
from capsa.client.encode.shared_writes import SharedWrites
from capsa.client.encode.whole_file import WholeFile
from capsa.client.link import ControlClient
from capsa.client.puts.metadata import MetadataUpdater
from capsa.client.puts.moves import Mover
from capsa.client.puts.pipeline import PutPipeline, Stages
from capsa.client.scan.jobs import (
    Job,
    Preview,
    Progress,
    PutOptions,
    Stored,
    ignore_progress,
)
from capsa.core.catalog.entries import VersionEntry
from capsa.core.files.pages import DEFAULT_SHAPE, Shape
from capsa.core.files.private import SECRET_SIZE
from capsa.runtime import Clock, Entropy, Workers

_PLAIN = PutOptions()


class FileWriter:
    """Stores an owner's files through the local node, and holds the objects that remove, move and restore them."""

    def __init__(
        self,
        link: ControlClient,
        owner: Owner,
        *,
        workers: Workers,
        clock: Clock,
        entropy: Entropy,
        shape: Shape = DEFAULT_SHAPE,
        packs: bool = False,
        pages: CatalogPageCache | None = None,
    ) -> None:
        """Connect the stages of a put. `pages` is an optional cache of catalog pages.

        With `packs`, packs and compact pages are written, provided that all computers that must read them can.
        """
        self.device = owner.device
        self.workers = workers
        self.clock = clock
        self.entropy = entropy
        self.shape = shape
        self._signer = Signer(link, owner.keys.signing, owner.network, owner.device)
        self.recorder = recorder = Recorder(
            link, owner, self._signer, clock=clock, entropy=entropy, packs=packs, pages=pages
        )
        self.journal = Journal(link, owner.keys, entropy)
        self.catalog = Catalog(recorder, self.journal, shape=shape)
        self.remover = Remover(recorder, self.journal)
        self.restorer = BinRestorer(self.catalog, shape=shape)
        self.roots = roots = RootReader(link, self.journal, owner.keys.convergence, workers=workers, shape=shape)
        detector = ChangeDetector(self.catalog, self.journal, roots, workers=workers, clock=clock)
        self.metadata = MetadataUpdater(
            link,
            self.journal,
            roots,
            self.restorer,
            convergence=owner.keys.convergence,
            workers=workers,
            clock=clock,
            entropy=entropy,
        )
        self.mover = Mover(recorder, self.journal, roots, workers=workers, entropy=entropy, shape=shape)
        self.dropper = LocalCopyDropper(recorder, roots)
        sender = Sender(link, self._signer, self.journal, self.dropper, workers=workers, clock=clock, shape=shape)
        writer = PackWriter(recorder, sender, self.dropper, workers=workers, entropy=entropy, shape=shape)
        self._stages = Stages(detector, roots, self.metadata, sender, writer, self.catalog, shape)

    def put(
        self,
        jobs: Iterable[Job],
        options: PutOptions = _PLAIN,
        *,
        progress: Progress = ignore_progress,
    ) -> AsyncIterator[Stored]:
        """Store files; yield the outcome of each once it is durable and recorded.

        A file that fails yields its error and does not stop the rest; an error of the node or of the catalog ends all.
        A repeat continues an interrupted put. `jobs` are read at most two batches ahead. A few changed files among many
        come later than their neighbours (`Backlog`).
        """
        if options.local_copy:
            return self._put(jobs, options, progress)
        return self.dropper.put(self._put, jobs, options, progress)

    async def destination_after(self, path: str, before: VersionEntry | None, options: PutOptions) -> Destination:
        """Return the storage options for a new version, which by default inherits privacy and copies from `before`.

        If `before` cannot be read, and so may be private, the new version is private.
        """
        owner, private, copies = self.recorder.owner, options.private, options.copies
        if private is None and before is not None:
            found, unreadable = await self.roots.judge_privacy([before])
            self.roots.note_assumed_private(unreadable)
            private = bool(found or unreadable)
        if copies is None:
            copies = max(owner.copies, owner.lowered_goal(before.copies) if before else 0)
        secret = self.entropy.take(SECRET_SIZE) if private else owner.keys.convergence
        return Destination(path, self.recorder.new_claim(), copies, secret, options.retain_until)

    def intake(self, destination: Destination, room: IntakeBuffers | None = None) -> Intake:
        """Return a receiver that encrypts and stores an async stream.

        Concurrent uploads share the buffers of `room`.
        """
        return Intake(self.catalog, destination, room or IntakeBuffers(self.shape), self.workers)

    def whole_file(self, intake: Intake, destination: Destination, shared: SharedWrites) -> WholeFile:
        """Return an encoder for a file that is in memory. `intake` is the receiver for the same destination."""
        return WholeFile(
            self.catalog, intake, destination, shared, workers=self.workers, entropy=self.entropy, shape=self.shape
        )

    def put_unlisted(
        self, jobs: Iterable[Job], options: PutOptions, progress: Progress
    ) -> AsyncIterator[Draft | Stored]:
        """Store the contents of files durably, without adding them to the catalog.

        Yields a `Draft` with the prepared catalog entry for each stored file, and a `Stored` with the error for each
        failed file.
        """
        return PutPipeline(self._stages, options, progress).put_unlisted(jobs)

    def preview(self, jobs: Iterable[Job], options: PutOptions = _PLAIN) -> AsyncIterator[Preview]:
        """Yield what a put would do with each file (a dry run). Files are read only if necessary.

        A missing file is reported, but a new file may turn out to be unreadable only when it is really put.
        """
        return PutPipeline(self._stages, options, ignore_progress).preview(jobs)

    def _put(self, jobs: Iterable[Job], options: PutOptions, progress: Progress) -> AsyncIterator[Stored]:
        return PutPipeline(self._stages, options, progress).put(jobs)
