"""The model of the years workload, which compares acknowledged files and snapshots with the disks around each loss."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import contextmanager

from blake3 import blake3
from msgspec import Struct
from msgspec.structs import astuple, replace

from capsa.api.results import StoredFile
from capsa.core.catalog.heads import keep
from capsa.core.snapshots.record import SnapshotRecord
from capsa.testing.swarm.ledger import Ledger, Put, PutStatus, Removal
from capsa.testing.swarm.violations import Invariant, violated
from capsa.testing.swarm.years.cluster import Cluster, now
from capsa.testing.swarm.years.oracle import DataView, NodeData, id_of
from capsa.testing.swarm.years.plans import Feature, RareEvent
from capsa.testing.world.places import SimDrive


class Acknowledged(Struct, frozen=True):
    """A put that was acknowledged as fully replicated."""

    path: str
    put: Put
    copies: int
    """The number of copies, including the local copy."""
    dropped: bool = False
    """Whether the owner has since told the computer that stored it to drop its local copy."""


class Loss(Struct, frozen=True):
    """A record of an event in which a computer's data was lost or became unreachable."""

    home: str
    at: float
    had: NodeData
    """The blocks and catalog heads that the computer had just before the loss."""


class Model:
    """A model of the files and snapshots that the owner must still have, given the data losses that were injected."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.ledger = Ledger()
        self.contents: dict[bytes, bytes] = {}
        """All bytes that were ever stored, by their digests."""
        self.complete = list[Acknowledged]()
        self.losses = list[Loss]()
        self.drive = SimDrive()
        """The owner's backup drive. Its blocks only count if a computer relies on the drive to store them."""
        self.forgotten = set[str]()
        """The ids of the snapshots that a command began to forget."""
        self.ruled = set[str]()
        """The folders to whose snapshots keep rules were applied."""
        self.backed_up: dict[str, dict[str, bytes]] = {}
        """The files that each snapshot must restore, by its id."""
        self.carried: dict[str, tuple[str, ...]] = {}
        """By snapshot id, the extra paths that the snapshot must contain although its backup did not read them.

        The backup carried these files over, because a restore of the folder was unfinished.
        """
        self.last_run: dict[str, str] = {}
        """The id of the snapshot of each computer's last backup, if the owner was told of it."""
        self.forks: dict[str, float] = {}
        """For each computer whose catalog is still forked, the time at which it was rolled back to an old disk
        image.
        """
        self._destroyed: dict[bytes, float] = {}
        """The time at which each block lost its last copy.

        It is only tracked if backups keep no local copy, and so rely on receipts.
        """
        self._verified: dict[str, float] = {}
        self._outdated: dict[str, list[NodeData]] = {}
        self._snapshots: dict[str, SnapshotRecord] = {}
        """The snapshots that have been fully readable since the last loss, by their ids."""
        self._rewriting, self._rewritten = 0, 0.0

    # --- commands

    def begin_put(self, home: str, path: str, content: bytes) -> Put:
        """Note that a command begins to store some bytes."""
        self.contents[blake3(content).digest()] = content
        return self.ledger.begin_put(home, path, content, now())

    def acknowledge(self, put: Put, stored: StoredFile) -> None:
        """Record that a put succeeded, and whether it was fully replicated."""
        self.ledger.acknowledge(stored.key, put, now(), unchanged=stored.unchanged)
        if not stored.copies.complete:
            self._cluster.coverage.note(RareEvent.SHORT_PUT)
        # The copies of an unchanged file are counted from receipts, which may be older than a loss.
        elif not stored.unchanged:
            self.complete.append(Acknowledged(stored.key, put, stored.copies.durable))

    def acknowledge_unchanged(self, path: str, put: Put) -> None:
        """Record that a file must now be restorable, because a backup stored it or skipped it as unchanged.

        A lost computer counts as offline until it is revoked. If only such computers have another computer's version
        of the file, that version is not known to be lost, so the backup need not store the file again.
        """
        cluster = self._cluster
        self.ledger.acknowledge(path, put, now(), unchanged=True)
        if not (offline := [home for home in sorted(cluster.lost) if not cluster.knows_revoked(put.device, home)]):
            return
        data_view, with_offline = cluster.data_view(cluster.members), cluster.data_view([*cluster.members, *offline])
        equal = [one for one in data_view.view(path).versions if self.contents[one.digest] == put.content]
        is_elsewhere = all(one.dot.device != cluster.node(put.device) and not data_view.has(one) for one in equal)
        if is_elsewhere and any(map(with_offline.has, equal)):
            put.status = PutStatus.OPEN

    @contextmanager
    def removing(self, home: str, paths: Collection[str], of: Collection[str]) -> Iterator[dict[str, Removal]]:
        """Allow a command within this context to remove the versions that the computers `of` stored at the paths."""
        removals = {}
        for path in paths:
            theirs = {put.content for put in self.ledger.puts(path) if put.device in of}
            removals[path] = self.ledger.begin_removal(home, path, theirs)
        try:
            yield removals
        finally:
            for removal in removals.values():
                removal.ended = True

    @contextmanager
    def rewriting(self) -> Iterator[None]:
        """Relax the checks while a simulated attack, or its undoing, rewrites the backup history.

        Within this context, removed files may reappear, and snapshots may get new ids.
        """
        self._rewriting += 1
        try:
            yield
        finally:
            self._rewriting, self._rewritten = self._rewriting - 1, now()
            self._excuse_rewritten()
            self.backed_up.clear()

    def is_rewritten(self, *, since: float) -> bool:
        """Whether a simulated attack, its undoing or a rollback may have revived deleted files since a time."""
        return bool(self._rewriting or self.forks) or self._rewritten > since

    def _excuse_rewritten(self) -> None:
        self._snapshots = {}
        self._excuse_removed()

    def _excuse_removed(self) -> None:
        for put in (put for path in self.ledger.paths for put in self.ledger.puts(path)):
            if put.status is PutStatus.REMOVED:
                put.status = PutStatus.OPEN

    def lower_copies(self, copies: int) -> None:
        """Record that the owner has lowered the wanted number of copies, which includes the local copy."""
        self.complete = [replace(one, copies=min(one.copies, copies)) for one in self.complete]

    def drop_local_copies(self, home: str, paths: Collection[str]) -> None:
        """Note that the owner backs up files with `--local-copy no`: their other copies must still outlive losses."""
        self.complete = [
            replace(one, dropped=True) if one.path in paths and one.put.device == home else one for one in self.complete
        ]

    # --- old disk images, and rot

    def begin_fork(self, home: str, believed: list[NodeData]) -> None:
        """Record that a computer was rolled back to an old disk image, which forks its catalog's history.

        `believed` is the data that the other computers had when the image was made. No single branch has the whole
        catalog now, so `check` is put off until `end_forks`.
        """
        self.forks.setdefault(home, now())
        self._outdated[home] = believed
        self._verified.pop(home, None)
        self.last_run.pop(home, None)

    def end_forks(self, home: str) -> None:
        """Record that a computer has merged the catalog histories that rollbacks to old disk images had forked.

        It does so by writing while it knows all branches, which ends its own fork and those of lost computers.
        """
        for one in [one for one in self.forks if one == home or one not in self._cluster.in_use]:
            since, self._rewritten = self.forks.pop(one), now()
            self._cluster.coverage.note(RareEvent.FORK_JOINED)
            self._excuse_removed()
            # The rolled-back computer may have skipped files as unchanged that were removed after its image was made.
            for path in self.ledger.paths:
                earlier = {put.content for put in self.ledger.puts(path) if put.begun < since}
                for put in self.ledger.puts(path):
                    if put.begun >= since and put.content in earlier:
                        put.status = PutStatus.OPEN

    def has_lost_catalog(self, home: str) -> bool:
        """Whether the newest catalog of a rolled-back computer is lost, because its other holders lost it too."""
        cluster = self._cluster
        heads = [head for head in cluster.data_of(home).heads if head.device == cluster.node(home)]
        if home not in self.forks or not heads or all(loss.home == home for loss in self.losses):
            return False
        return not cluster.data_view(cluster.members).has_catalog(max(heads, key=lambda head: head.sequence))

    def note_verified(self, home: str, begun: float) -> None:
        """Note that a computer has run `verify --deep` with all members online."""
        self._verified[home] = begun
        self._outdated.pop(home, None)

    def is_verified(self, home: str) -> bool:
        """Whether a computer has run `verify --deep` since the last loss, if there was any."""
        return all(loss.at <= self._verified.get(home, 0.0) for loss in self.losses)

    def unverified(self, home: str) -> list[NodeData]:
        """Return the data that a simulated computer may wrongly believe to be intact until it runs `verify`.

        That is the blocks that were corrupted since its last verification and, if it was rolled back to a disk image,
        the data that existed when the image was made.
        """
        rotten = frozenset(block for block, at in self._cluster.rotted.items() if at > self._verified.get(home, 0.0))
        return [NodeData(rotten), *self._outdated.get(home, ())]

    def _excuse_unnoticed(self, data_view: DataView, path: str) -> None:
        """Stop requiring a path's versions that were deduplicated against a block whose loss was not yet noticed."""
        cluster, view = self._cluster, data_view.view(path)
        lost = cluster.rotted | self._destroyed
        for version in (*view.versions, *view.removed) if lost else ():
            if version.root in cluster.disk_records.payloads and lost.keys() & cluster.oracle.blocks_of(version):
                for put in self.ledger.puts(path):
                    is_aware = max(lost.values()) < self._verified.get(put.device, 0.0) < put.begun
                    if put.content == self.contents.get(version.digest) and not is_aware:
                        put.status = PutStatus.OPEN

    # --- losses

    def check(self) -> None:
        """Check that the surviving disks have all required files and snapshots, and no removed file."""
        cluster = self._cluster
        if self.forks:
            return
        if self._rewriting:
            self._excuse_rewritten()
        disks = [cluster.data_of(home) for home in cluster.homes if home not in cluster.lost]
        if relied_on := frozenset[bytes]().union(*(one.left_on_targets for one in disks)):
            disks.append(NodeData(relied_on & self._on_drive()))
        data_view = cluster.oracle.data_view(disks)
        for path in self.ledger.paths:
            self._excuse_superseded(data_view, path)
            self._excuse_unnoticed(data_view, path)
            self.ledger.check(path, self._found(data_view, path), "the disks of all")
        whole = {id_of(one) for one in data_view.snapshots() if data_view.has_snapshot(one)}
        ruled = {name for name, record in self._snapshots.items() if record.prefix in self.ruled}
        forgotten = self.forgotten | ruled.difference(map(id_of, data_view.snapshots()))
        for name in sorted(self._snapshots.keys() - forgotten - whole):
            violated(Invariant.SNAPSHOTS_KEPT, f"snapshot {name} was whole and is not, though nothing was lost since")
        self._snapshots = self._whole_snapshots(cluster.data_view(cluster.members))

    @contextmanager
    def losing(self, *homes: str) -> Iterator[None]:
        """Wrap an injected loss of the computers' data: check the model before, and write off destroyed data after."""
        self.check()
        cluster = self._cluster
        losses = [Loss(home, now(), cluster.data_of(home)) for home in homes]
        self.losses += losses
        yield
        if Feature.NO_LOCAL_COPY in cluster.plan.features:
            had = frozenset[bytes]().union(*(loss.had.blocks for loss in losses))
            left = (cluster.data_of(home).blocks for home in cluster.members)
            self._destroyed |= dict.fromkeys(had.difference(*left), now())
        self.write_off()

    def write_off(self) -> None:
        """After an injected loss, stop expecting the data that no member has any more.

        Reports a violation if a file is gone although fewer computers were lost than it had copies.
        """
        cluster = self._cluster
        known = [*map(cluster.data_of, cluster.members)]
        # Only the catalog heads that would remain after all members have exchanged theirs are used.
        data_view = cluster.oracle.data_view(
            known,
            keep(head for one in known for head in one.heads),
        )
        found = {path: self._found(data_view, path) for path in self.ledger.paths}
        for path, put, copies, dropped in map(astuple, () if self.forks else self.complete):
            self._excuse_superseded(data_view, path)
            lost = {loss.home for loss in self.losses if loss.at >= put.begun} | cluster.revoked
            # A dropped local copy counts as a loss, unless it was the only copy, which must never be dropped.
            if dropped and copies > 1:
                lost.add(put.device)
            if put.status is PutStatus.STORED and put.content not in found[path] and len(lost) < copies:
                violated(
                    Invariant.READS_BACK, f"{path} had {copies} copies, and is gone with {', '.join(sorted(lost))}"
                )
        for path, contents in found.items():
            for put in self.ledger.puts(path):
                if (put.content in contents) is (put.status is PutStatus.REMOVED):
                    put.status = PutStatus.OPEN
        self._excuse_lost_removals(data_view, known)
        self._excuse_former_members(data_view)
        self._snapshots = self._whole_snapshots(data_view)

    def _excuse_lost_removals(self, data_view: DataView, known: list[NodeData]) -> None:
        """Let the checks accept that a deleted file reappears, if the record of its deletion was lost.

        This applies to files whose blocks the backup drive can supply, and to those of which only the drive may know.

        Only the members' catalogs count: an old one on the drive must not undo a removal that they still have.
        """
        on_drive = self._on_drive()
        with_drive = self._cluster.oracle.data_view([*known, NodeData(on_drive)])
        for path in self.ledger.paths:
            view = data_view.view(path)
            listed = {self.contents[one.digest] for one in view.versions if with_drive.has(one)}
            is_forgotten = bool(on_drive) and not (view.versions or view.removed)
            for put in self.ledger.puts(path):
                if put.status is PutStatus.REMOVED and (put.content in listed or is_forgotten):
                    put.status = PutStatus.OPEN

    def _excuse_former_members(self, data_view: DataView) -> None:
        """Let the checks accept that a deleted file reappears from an old catalog at a former member.

        This applies only if no current member still has the record of the deletion.
        """
        cluster = self._cluster
        if not (former := sorted(cluster.revoked - cluster.lost)):
            return
        with_former = cluster.data_view([*cluster.members, *former])
        for path in self.ledger.paths:
            versions = (one for one in with_former.view(path).versions if one not in data_view.view(path).removed)
            listed = {self.contents[one.digest] for one in versions if with_former.has(one)}
            for put in self.ledger.puts(path):
                if put.status is PutStatus.REMOVED and put.content in listed:
                    put.status = PutStatus.OPEN

    def _on_drive(self) -> frozenset[bytes]:
        return frozenset(self._cluster.disk_records.in_objects(self.drive.objects))

    def _found(self, data_view: DataView, path: str) -> list[bytes]:
        return [self.contents[version.digest] for version in data_view.view(path).versions if data_view.has(version)]

    def _excuse_superseded(self, data_view: DataView, path: str) -> None:
        """Let the checks accept that a file's older versions are gone, if forgetting a snapshot has removed them."""
        view = data_view.view(path)
        newest = max((*view.versions, *view.removed), key=lambda one: (one.lamport, one.dot), default=None)
        removed = view.removed if self.forgotten or self.ruled else ()
        gone = {self.contents[version.digest] for version in removed if version != newest}
        for put in self.ledger.puts(path):
            if put.status is PutStatus.STORED and put.content in gone:
                put.status = PutStatus.OPEN

    def _whole_snapshots(self, data_view: DataView) -> dict[str, SnapshotRecord]:
        return {id_of(one): one for one in data_view.snapshots() if not one.lacking and data_view.has_snapshot(one)}
