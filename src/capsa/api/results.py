"""What `capsa.Client` returns. `--json` prints the same fields."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import datetime
from typing import TYPE_CHECKING, TypeAlias, TypeVar

from msgspec import Struct, field
from msgspec.structs import astuple

from capsa.advice import Advice
from capsa.client.catalog.versions import version_id
from capsa.client.copies import counts
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.status import PeerLine
from capsa.core.files.caps import format_cap
from capsa.core.ids import format_id
from capsa.core.members import named_nodes
from capsa.core.members.named_nodes import AwayLine
from capsa.core.text.times import moment
from capsa.errors import CapsaError

if TYPE_CHECKING:
    from capsa.client.commit.removal import Removed
    from capsa.client.scan.jobs import Stored

VersionCopies: TypeAlias = counts.VersionCopies
"""A version with its copies and their absent holders: what a `File` is made of."""
_Result = TypeVar("_Result", bound=Struct)


class Copies(Struct, frozen=True):
    """How many copies there are, and should be, this computer's included; `offline` ones are on nodes that are off."""

    durable: int
    wanted: int
    offline: int = 0

    @property
    def complete(self) -> bool:
        """Whether no copy is missing."""
        return self.durable >= self.wanted


def remote_copies(copies: Copies | VersionCopies, *, local: bool) -> Copies:
    """Return the copies on other computers, as `--copies` counts them; `local`: the numbers include a local copy."""
    return Copies(max(0, copies.durable - local), max(0, copies.wanted - local), copies.offline)


class File(Struct, frozen=True):
    """A stored file, link or empty folder, in one version.

    `size` in bytes. `cap` is a secret that lets anybody read this version; it is left out of the representation.
    `copies` is None where this computer's node does not know them, as for some files of other devices. If it is
    `offloaded`, all copies are on other computers. `version` is the permanent id of this version. The cap of a
    `movable` one ends when it is moved to another pack, unless it is shared.
    """

    key: str
    kind: str
    size: int
    media_type: str
    mtime: datetime
    cap: str
    retain_until: datetime | None = None
    copies: Copies | None = None
    offloaded: bool = False
    version: str = ""
    movable: bool = False
    conflict: bool = False
    """Whether another computer wrote a different version at the same time, and the conflict is not resolved yet."""
    safe_on_targets: bool = False
    """Whether targets have the file in place of the other computers that `copies` would otherwise ask for."""

    def __repr__(self) -> str:
        return f"File(key={self.key!r}, kind={self.kind!r}, size={self.size})"


class FileDetails(Struct, frozen=True):
    """How a file was stored: whether `private`, and with how many `copies` on other nodes; where a link leads."""

    private: bool
    copies: int
    link_target: str = ""


class Listing(Struct, frozen=True):
    """A part of a listing: files, and folders that stand for all below them; `next` is where it goes on, if it does."""

    files: tuple[File, ...]
    folders: tuple[str, ...]
    next: str | None = None


class Version(Struct, frozen=True):
    """One version of a file: `number` counts from the oldest, 1; `id` names it for good."""

    number: int
    id: str
    current: bool
    file: File


class StoredFile(Struct, frozen=True):
    """What became of a file that was put.

    `unchanged`: the key held these bytes already. `new_bytes` were new to this computer's node. `growing`: the file
    grew meanwhile, and is stored up to the size that it had at first. `version` is the permanent id of this version.
    """

    key: str
    cap: str
    size: int
    blocks: int
    new_bytes: int
    unchanged: bool
    copies: Copies
    retain_until: datetime | None = None
    growing: bool = False
    metadata_changed: bool = False
    version: str = ""

    def __repr__(self) -> str:
        return f"StoredFile(key={self.key!r}, size={self.size}, unchanged={self.unchanged}, copies={self.copies!r})"


class CopiedFile(StoredFile, frozen=True):
    """A file that was copied or moved from the key `source` to `key`, with so many `versions`."""

    source: str = ""
    versions: int = 1

    def __repr__(self) -> str:
        return f"CopiedFile(source={self.source!r}, key={self.key!r}, versions={self.versions}, copies={self.copies!r})"


class FetchedFile(Struct, frozen=True):
    """A file that was fetched, and where it is now; `unchanged`: it was there already.

    `lacking` names what could not be restored of it, such as `owner ann`. `renamed`: Windows cannot hold a name in its
    key, so `path` has an escaped one.
    """

    key: str | None
    path: str
    size: int
    media_type: str
    unchanged: bool = False
    lacking: tuple[str, ...] = ()
    renamed: bool = False


class FailedFile(Struct, frozen=True):
    """A file of many that failed, and why."""

    key: str
    error: CapsaError


class SkippedFile(Struct, frozen=True):
    """Something in a folder that is never stored, such as a `socket`; or a missing file that a mirror leaves stored."""

    key: str
    what: str


class RemovedFile(Struct, frozen=True):
    """A key that was removed: how many versions, and their bytes."""

    key: str
    versions: int
    size: int


class OffloadedFile(Struct, frozen=True):
    """A key whose content is on other computers alone, or back here, and its bytes; `offloaded` says which.

    A file that is `small`, or that another `device` stored, `stays` as it is for that reason.
    """

    key: str
    size: int
    offloaded: bool
    stays: str = ""


class TrashEntry(Struct, frozen=True):
    """A removed version that may still be restored; `until` when, if that is known.

    `state` is whole, partly or gone; or unknown, if blocks are missing and a computer did not answer.
    """

    key: str
    number: int
    id: str
    size: int
    state: str
    removed: datetime | None
    until: datetime | None


class Verification(Struct, frozen=True):
    """What `verify` and `repair` found in so many files and blocks.

    `missing` blocks had fewer copies than wanted, `lost` ones are on no node, and `corrupt` copies were damaged.
    `repaired` blocks have all copies again. `lacking` are the keys of files that lacked copies, at most 1,000.
    `damaged_snapshots` are the ids of those that cannot be restored whole. A repair of everything has `renewed` missing
    claims and `released` unneeded ones; `unexplained` ones seem unneeded, too, and are released after a week.
    """

    files: int
    blocks: int
    missing: int
    corrupt: int
    repaired: int
    lost: int
    lacking: tuple[str, ...] = ()
    damaged_snapshots: tuple[str, ...] = ()
    renewed: int = 0
    released: int = 0
    unexplained: int = 0
    unchecked: int = 0
    """How many blocks may be only on targets that cannot be read now. They are neither lost nor known to be intact."""
    unchecked_targets: tuple[str, ...] = ()
    """The names of the targets that are absent, or could not be checked and updated."""
    needs_target: bool = False
    """Whether the network has no other node, and no target has everything. `missing` does not count that."""
    lost_catalogs: tuple[str, ...] = ()
    """The revoked computers whose files may be missing unnoticed, because their catalogs are lost; by name."""


class NamedNode(Struct, frozen=True):
    """A node, its owner, and its name."""

    node: str
    owner: str
    name: str


class NodeOffline(Struct, frozen=True):
    """A node with copies of this computer's files that does not answer, and since when, if it ever did."""

    node: str
    name: str
    seen: datetime | None


class KeptFolder(Struct, frozen=True):
    """A folder that the node keeps by itself under `key`: when it was stored `last`, and when it is `due` again.

    `failed` files could not be stored then. `problem` says why it could not be stored since. `slower` says why changes
    of a watched folder are stored within the hour, not at once.
    """

    folder: str
    key: str
    last: datetime | None
    due: datetime | None
    failed: int
    problem: str
    slower: str = ""


class Backup(Struct, frozen=True):
    """A `folder` that one of the owner's computers backs up under `key`; `schedule` is empty if it is not known.

    Its `state` is `here`, `elsewhere`, `paused` if this computer replaces that one, or `stopped` if that one is only
    revoked. `files` and `size` (bytes) are those of the `last` backup. `target` is the folder's place on this computer,
    and `refusal` says why that must be named. `problem` says that the backup failed elsewhere, or is overdue.
    `warning` says that the newest backup of a paused folder follows a mass change that was not acknowledged.
    """

    key: str
    computer: str
    device: str
    folder: str
    schedule: str
    state: str
    last: datetime | None
    files: int
    size: int
    target: str
    refusal: str
    problem: str
    sentence: str
    warning: str = ""
    doubt: str = ""
    """The reason for the `refusal`, without the command."""
    restored: bool = False
    """Whether the folder was restored to `target` completely before its computer was replaced."""
    web_warning: str = ""
    """The `warning` as the web UI words it, without commands."""


class OtherTarget(Struct, frozen=True):
    """A target of another computer of the owner, which this computer does not update."""

    id: str
    name: str
    location: str
    """Where that computer saw it."""
    computer: str
    state: str
    """`elsewhere`, `paused` if this computer replaces that one, or `stopped` if that one is only revoked."""
    sentence: str
    advice: str
    """The commands that continue with the target or forget it; empty while it is updated `elsewhere`."""
    full_advice: Advice = Advice()
    """The `advice` as data, with its remedies."""

    @property
    def is_left_behind(self) -> bool:
        """Whether its computer is revoked."""
        return self.state != "elsewhere"


class Backups(Struct, frozen=True):
    """The kept folders of all of the owner's computers, and by the names of the others their `on_problem`."""

    folders: tuple[Backup, ...] = ()
    on_problem: dict[str, tuple[str, ...]] = {}
    targets: tuple[OtherTarget, ...] = ()


class Restoration(Struct, frozen=True):
    """How far a `folder` is restored from the backup that was `made` at some time; sizes in bytes.

    `notes` name the first of the files that `failed`, and what else the owner should know.
    """

    key: str
    folder: str
    made: datetime | None
    files: int = 0
    size: int = 0
    files_total: int = 0
    size_total: int = 0
    failed: int = 0
    notes: tuple[str, ...] = ()
    unread: tuple[str, ...] = ()
    """The files and folders that the backup could not read: they are older than the rest, or missing."""
    changing: tuple[str, ...] = ()
    """The files that changed while the backup read them: their content may be inconsistent."""
    outdated: bool = False
    """Whether a newer backup was passed over, since it could not be read in full."""
    unfinished: bool = False
    """Whether the lost computer never finished a backup of the folder, so that files may be missing."""
    advice: tuple[Advice, ...] = ()
    """The `notes`, each with its wording for the web UI and the commands that it recommends."""

    @property
    def complete(self) -> bool:
        """Whether all names and contents are back as they were at the time of the newest backup."""
        return not (self.failed or self.unread or self.changing or self.outdated or self.unfinished)


class Resumption(Struct, frozen=True):
    """A backup that this computer has taken over; `notes` say what became of the files of an interrupted run.

    `schedule` is empty if the backup had none: then it has none here either.
    If it is `locked`, the node cannot follow the schedule until it has a way to open the keys.
    """

    key: str
    folder: str
    schedule: str
    notes: tuple[str, ...]
    locked: bool = False
    advice: tuple[Advice, ...] = ()
    """The `notes`, each with its wording for the web UI and the commands that it recommends."""


class WatchedFolder(Struct, frozen=True):
    """A folder that a running `capsa put --watch` stores; `slower` as in `KeptFolder`.

    `problem` is why it is not being stored just now, or empty.
    """

    folder: str
    slower: str
    problem: str = ""


class Peer(Struct, frozen=True):
    """A node of the network; `state` is alive, suspect or gone, `free` and `capacity` are bytes.

    `seen` is as in `MemberDevice`. `away_until` is when it will be back, by its own word, or None.
    """

    node: str
    owner: str
    name: str
    zone: str
    state: str
    addresses: tuple[str, ...]
    free: int
    capacity: int
    seen: datetime | None
    away_until: datetime | None = None


class OwnerBalance(Struct, frozen=True):
    """An owner: bytes that this computer keeps for them, and that their computers keep for this one's owner.

    It keeps at most `limit` bytes for them, as things are; they are `limited` when they have reached it.
    `kept_by` is `estimated` if a computer of theirs did not tell it, and then lacks what the owner's others stored.
    """

    owner: str
    name: str
    kept_for: int
    kept_by: int
    limit: int | None = None
    limited: bool = False
    estimated: bool = False


class Balance(Struct, frozen=True):
    """What this computer keeps for other `owners`, and they for its owner: in all, and for each.

    All figures are bytes of encrypted blocks, equal ones once on each computer, with those in its bin. Of the owner's
    own, so many are `here`, None if the running node is too old to tell, and so many on its `own_computers` besides.
    """

    kept_for: int
    kept_by: int
    owners: tuple[OwnerBalance, ...]
    here: int | None = None
    own_computers: int = 0


class EvictedOwner(Struct, frozen=True):
    """An owner for whom this computer stores nothing more, and the bytes of theirs that are `left` to be moved.

    At least `last` of these are on no other computer that answers. They are `stuck` if none took them at the last try.
    """

    owner: str
    name: str
    left: int
    last: int = 0
    stuck: bool = False


class LastCopies(Struct, frozen=True):
    """Another owner, and the bytes of theirs that no computer which stays and answers has."""

    owner: str
    name: str
    size: int


class Loss(Struct, frozen=True):
    """What losing `nodes` for good would do to the files of all of this owner's computers.

    Of all `files`, `lost` ones would have no copy left, `one_copy` ones a single one, and `fewer` ones, these included,
    fewer than wanted. Also lost would be `older` versions, and versions that are only `in_snapshots`. Of `unknown`
    files and versions, no node that answers now has another copy. `names` are the keys of up to eight of all these;
    `fetchable` ones, with `fetchable_size` bytes, can still be read. Of `unlisted` computers, the newest list of files
    cannot be read.

    `others` are the last copies of other members' files; there may be more unless `others_counted`.
    `offloaded_short` files want more copies than other computers stay. Of `metadata` blocks, which open the catalog and
    the snapshots, no node that stays and answers has a copy. `silent` names the computers that did not answer, and may
    have the `unknown` files or that metadata.
    """

    nodes: tuple[Peer, ...]
    files: int
    lost: int
    one_copy: int
    fewer: int
    unknown: int
    older: int = 0
    in_snapshots: int = 0
    names: tuple[str, ...] = ()
    fetchable: int = 0
    fetchable_size: int = 0
    unlisted: int = 0
    others: tuple[LastCopies, ...] = ()
    others_counted: bool = False
    offloaded_short: int = 0
    metadata: int = 0
    silent: tuple[str, ...] = ()
    targets: tuple[str, ...] = ()
    """The names of the targets whose copies were counted, for files that would be left on at most one computer."""

    @property
    def endangered(self) -> int:
        """Return how many files and versions would be lost, or might be; a list that is not read counts as one."""
        return self.lost + self.older + self.in_snapshots + self.unknown + self.unlisted

    @property
    def safe(self) -> bool:
        """Whether every file, version and snapshot of this owner would certainly survive."""
        return not self.endangered and not self.metadata


class Invitation(Struct, frozen=True):
    """An invite for one person: a secret until it is used or `expires`."""

    invite: str
    expires: datetime
    warning: str = ""
    """Why a computer in another household may be unable to connect with the invite; empty if no reason is known."""

    def __repr__(self) -> str:
        return f"Invitation(expires={self.expires!r})"


class KeysState(Struct, frozen=True):
    """Whether the owner's keys have a `passphrase`, and are open; `until` when, if the node keeps them so."""

    passphrase: bool
    unlocked: bool
    until: datetime | None = None


class Event(Struct, frozen=True):
    """Something that changed: `kind` is `files` (list them again), `node`, `copies`, `health` or, at first, `status`.

    `state` is that of the node, or the health; `missing` counts what lacks copies, and is 0 when all exist.
    """

    kind: str
    at: datetime
    name: str = ""
    state: str = ""
    missing: int = 0


class NewHome(Struct, frozen=True):
    """A home that was made. The 24 words of `phrase` are the only way back to its files: a secret."""

    home: str
    owner: str
    network: str
    node: str
    phrase: str = field(default="")
    admitted: bool = True

    def __repr__(self) -> str:
        return f"NewHome(home={self.home!r}, owner={self.owner!r}, network={self.network!r}, node={self.node!r})"


class RecoveredHome(Struct, frozen=True):
    """A home that was recovered: `files` can be read, and `answered` of `others` other members said what they know.

    `warnings` say why files may be missing. `replaced` is the id of the computer that it was asked to replace.
    `backups` are the kept folders of the owner's computers.

    After a recovery from a `source`, it is `complete` only if all that is listed can be restored. `missing` has the
    paths of up to 1,000 files that cannot, and `damaged_snapshots` the ids of such snapshots.
    """

    home: str
    owner: str
    network: str
    node: str
    files: int
    answered: int
    others: int
    warnings: tuple[str, ...] = ()
    replaced: str = ""
    backups: Backups = Backups()
    complete: bool = True
    missing: tuple[str, ...] = ()
    damaged_snapshots: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    """As in `Replacement`."""
    computers: int = 0
    """How many of the owner's other computers answered. Together, they count as one of the members."""
    advice: tuple[Advice, ...] = ()
    """The `warnings`, each with its wording for the web UI and the commands that it recommends."""


def moment_if(seconds: float) -> datetime | None:
    """Return a time in UTC, or None for 0, which stands for none."""
    return moment(seconds) if seconds else None


def copies_of(counted: VersionCopies | Stored) -> Copies:
    """Return the copies of a version as programs see them."""
    wanted = counted.needed if isinstance(counted, VersionCopies) else counted.wanted
    return Copies(counted.durable, wanted, counted.offline)


def file_of(version: VersionEntry, copies: VersionCopies | None = None, *, with_id: bool = True) -> File:
    """Return a version as programs see it; a long listing is quicker without the id."""
    return File(
        version.key,
        version.kind.name.lower(),
        version.size,
        version.media_type,
        moment(version.mtime_ns / 1e9),
        format_cap(version.cap),
        moment_if(version.retain_until),
        copies_of(copies) if copies is not None and copies.wanted else None,
        copies is not None and copies.offloaded,
        version_id(version) if with_id else "",
        version.packing is not None and version.packing.movable,
        copies is not None and copies.is_in_conflict,
        copies is not None and copies.is_safe_on_targets,
    )


def stored_file_of(stored: Stored) -> StoredFile:
    """Return what became of a put as programs see it; raise its error if it failed."""
    if stored.error is not None:
        raise stored.error
    assert stored.cap is not None
    return StoredFile(
        stored.key,
        format_cap(stored.cap),
        stored.size,
        stored.blocks,
        stored.new_bytes,
        stored.unchanged,
        copies_of(stored),
        moment_if(stored.retain_until),
        stored.growing,
        stored.metadata_changed,
        stored.version,
    )


def removal_result(removed: Removed) -> RemovedFile | FailedFile:
    """Return the result for a key that was removed, or stays because of an error."""
    if removed.error is not None:
        return FailedFile(removed.key, removed.error)
    return RemovedFile(removed.key, removed.versions, removed.size)


def narrow(details: Struct, kind: type[_Result]) -> _Result:
    """Return a result without the fields that a subclass adds to `kind` for the command line."""
    return kind(*astuple(details)[: len(kind.__struct_fields__)])


def offline_of(line: AwayLine, now: float) -> NodeOffline:
    """Return a node that does not answer as programs see it."""
    return NodeOffline(format_id(line.node), line.name, moment(now - line.seconds) if line.seconds >= 0 else None)


def peer_of(line: PeerLine, now: float) -> Peer:
    """Return a node as programs see it."""
    return Peer(
        format_id(line.node),
        format_id(line.owner),
        line.name,
        line.zone,
        line.state,
        line.addresses,
        line.free,
        line.capacity,
        moment(now - line.seen_seconds_ago) if line.seen_seconds_ago >= 0 else None,
        moment_if(line.away_until),
    )


def named_nodes_of(nodes: Iterable[named_nodes.NamedNode]) -> tuple[NamedNode, ...]:
    """Return nodes as programs see them."""
    return tuple(NamedNode(format_id(one.node), format_id(one.owner), one.name) for one in nodes)
