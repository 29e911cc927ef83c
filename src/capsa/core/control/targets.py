"""Control messages that add, list and remove targets, and run tasks such as an update on a target."""

from __future__ import annotations

from enum import IntEnum, StrEnum
from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.core.copies import grades
from capsa.core.messages import Blob, Blobs, Claim16, Claims16, Count, Done, Id, Message, Request, Text
from capsa.core.target_kinds import TargetKind, kind_of

TARGETS_MAX: Final = grades.TARGETS_MAX
SKIPPED_MAX: Final = 16
UNREADABLE_MAX: Final = 64
SnapshotIds = Annotated[tuple[Text, ...], Meta(max_length=1024)]
_Path = Annotated[bytes, Meta(max_length=4096)]


class TargetAddress(Struct, frozen=True, array_like=True):
    """Where a target is: the absolute path of a folder, or a location of another kind with its settings."""

    location: _Path
    mount: _Path = b""
    """The mount point of the folder's file system, so that the disk can be found if it is mounted elsewhere."""
    endpoint: Text = ""
    region: Text = ""
    credentials: _Path = b""
    """The file with the bucket's access key; without one, the environment has it."""

    @property
    def kind(self) -> TargetKind:
        return kind_of(self.location.decode(errors="replace"))


class DeviceMark(Struct, frozen=True, array_like=True):
    """A device, and the sequence number of its newest catalog head that a target has."""

    device: Id
    sequence: Count


class Condition(StrEnum):
    """The state in which a target was found last."""

    PRESENT = "present"
    ABSENT = "absent"
    """The target's disk is not mounted, or its server is unreachable. This is normal, and its copies still count."""
    UNREADABLE = "unreadable"
    """Requests to the target fail. This says nothing about its contents, so its copies still count."""
    DAMAGED = "damaged"
    """The target has lost data that it had. That data does not count as a copy until an update has replaced it."""
    EMPTIED = "emptied"
    """The target is reachable, but no longer has a backup of this computer."""


class ParityStatus(Struct, frozen=True, array_like=True):
    """What the node knows of the parity on one target."""

    is_on: bool = False
    """Whether this computer writes parity there. Reads use the existing parity in any case."""
    corrected: Count = 0
    """How many bad sectors of 4 KiB this computer has corrected since it added the target."""
    acknowledged: Count = 0
    """How many of the corrected sectors the owner has acknowledged."""
    unrepaired: Count = 0
    """How many files with corrected sectors have not been rewritten yet."""
    unprotected: Count = 0
    """How many of this computer's objects should have parity, and have none."""
    lacks_space: bool = False
    """Whether the target is too full to store the missing parity."""


class Observations(Struct, frozen=True, array_like=True):
    """What has gone wrong on a target. Each observation stands until the same thing is seen to be good."""

    refusal: Text = ""
    """Why the target has refused a write; empty if it has accepted that write, or as many bytes, since."""
    refused_size: Count = 0
    """How many more bytes the target must accept or free to end the refusal; 0 if the next update repeats the write."""
    failed_check: Text = ""
    """Why the last check of the target's data could not be finished; empty if it was."""
    is_daily_check: bool = False
    """Whether only the daily check of one portion has failed, which the node repeats by itself."""
    unreadable: Annotated[tuple[Text, ...], Meta(max_length=UNREADABLE_MAX)] = ()
    """The paths, within the target, of the objects whose last read has failed. They may be intact."""
    damage: Count = 0
    """How many updates have met missing, wrong or unreadable data that no parity has corrected."""
    acknowledged: Count = 0
    """The count in `damage` that the owner has acknowledged."""
    lost_blocks: Count = 0
    """How many blocks without another copy were found missing on the target since it was last complete."""
    is_older_copy: bool = False
    """Whether an update that this computer wrote is not on the target, so that another copy may have more data."""
    other_place: _Path = b""
    """Where the last update went, if that was not the recorded location. The original may then lack that update."""


class TargetLine(Struct, frozen=True, array_like=True):
    """What the node knows of one target. Times are Unix times; 0 stands for never."""

    id: Text
    name: Text
    address: TargetAddress
    added: Count
    updated: Count = 0
    """The Unix time at which the target was last completely up to date."""
    heads: Annotated[tuple[DeviceMark, ...], Meta(max_length=1024)] = ()
    """The catalog heads that the target had at its last complete update."""
    is_current: bool = False
    """Whether the target has the current catalog."""
    is_present: bool = False
    """Whether the target was available when the node last checked."""
    is_busy: bool = False
    shares_disk: bool = False
    """Whether the target is on the same disk as the owner's files, and so would be lost with them."""
    size: Count = 0
    """The bytes that this computer stores on the target."""
    only_there: Count = 0
    """The bytes that are neither on this computer nor on another target."""
    bin_days: Count = 0
    failure: Text = ""
    """Why the last update did not finish, unless the target was simply absent."""
    lacks: SnapshotIds = ()
    """The earlier snapshots that the target lacks despite an update, because their content is only on other targets."""
    may_lack_inherited: bool = False
    """Whether the target may lack files of the owner's revoked computers.

    This is so if a member has not answered since a revocation, or if a lost catalog is not acknowledged.
    """
    has_read_error: bool = False
    """Whether reading a block from the target has failed since its last update."""
    fault: Condition | None = None
    """The problem that was found with the target: `UNREADABLE`, `DAMAGED`, `EMPTIED` or None."""
    listed: Count | None = None
    """When the target's newest state file was written; None if this computer has no record of the target's contents."""
    has_data: bool = False
    """Whether a new computer could recover anything from the target."""
    lacks_other_computers: bool = False
    """Whether another computer of the owner has files that the target lacks, or is one of the `silent_servers`."""
    is_out_of_reach: bool = False
    """Whether the target is on a server to which the last connection attempt failed."""
    parity: ParityStatus = ParityStatus()
    observed: Observations = Observations()
    silent_servers: Annotated[tuple[Text, ...], Meta(max_length=1024)] = ()
    """The names of the owner's other servers whose files the target should have, but that could not be asked."""
    is_of_cluster: bool = False
    """Whether the target gets the files of the owner's other servers too."""

    @property
    def condition(self) -> Condition:
        """Return the state in which the target was last found."""
        return self.fault or (Condition.ABSENT if self.is_absent else Condition.PRESENT)

    @property
    def is_absent(self) -> bool:
        """Whether the target is unplugged or unreachable, regardless of any other problem."""
        return self.is_unplugged or self.is_out_of_reach

    @property
    def is_unplugged(self) -> bool:
        """Whether the target is a disk or network share that was not mounted when the node last checked."""
        return self.address.kind.is_removable and not (self.is_present or self.fault is Condition.UNREADABLE)

    @property
    def as_of(self) -> int:
        """Return the Unix time at which the node's record of the target's contents was last known to be right."""
        return max(self.updated, self.listed or 0)


class ListTargets(Request["Targets"], frozen=True, array_like=True):
    """Ask for the targets. With `look`, the node first looks which disks are plugged in."""

    code = 300
    look: bool = False


class Targets(Message, frozen=True, array_like=True):
    code = 301
    lines: Annotated[tuple[TargetLine, ...], Meta(max_length=TARGETS_MAX)]
    servers: Annotated[tuple[bytes, ...], Meta(max_length=1024)] = ()
    """The device ids of the owner's other servers, whose catalogs the targets get too."""


class AddTarget(Request["TargetAdded"], frozen=True, array_like=True):
    """Use the target at an address from now on, and create it if there is none."""

    code = 302
    address: TargetAddress
    key: Id
    """The owner's `state_key`, which encrypts the target's state files."""
    name: Text = ""
    bin_days: Count = 0
    shares_disk: bool = False
    in_its_place: bool = False
    """Whether a new target may be created at a location where a known target is expected."""
    parity: bool | None = None
    """Whether to write parity to the target; None keeps the present choice."""

    def __repr__(self) -> str:
        return "AddTarget()"


class TargetAdded(Message, frozen=True, array_like=True):
    """The reply to `AddTarget`: the target, whether it is new here, and the bytes of this computer's files."""

    code = 303
    line: TargetLine
    is_new: bool
    size: Count


class Task(IntEnum):
    """What the node can do with a target."""

    UPDATE = 0
    """Copy all data that the target lacks, and write a new state file."""
    CHECK = 1
    """Read all of this computer's data on the target, then update the target and replace any damaged data."""
    COLLECT = 2
    """Update the target, and delete the data that has expired from its bin. The sender guarantees that this is safe."""
    RECOVER = 3
    """Import the catalogs and claims of all computers that use the target. The blocks stay on the target.

    With an address in place of an id, copy the owner's data from that node's data directory or bucket prefix. With
    both, copy what the target has lost from the copy of it at that address.
    """
    IMPORT = 4
    """Copy the blocks that this node should hold from another member's target, which is given by its address."""
    REMOVE = 5
    """Stop using the target, after downloading the blocks that exist only there."""
    ABANDON = 6
    """Stop using the target, and accept the loss of the blocks that exist only there."""
    DROP_UNLISTED = 7
    """Collect garbage on the target, and at once delete removed data that no backup manifest there has ever listed."""
    EMPTY = 8
    """Update the target, and delete all released data from it without waiting for the bin's period."""

    @property
    def collects(self) -> bool:
        """Whether the task deletes from the target."""
        return self in (Task.COLLECT, Task.DROP_UNLISTED, Task.EMPTY)

    @property
    def is_request_for_space(self) -> bool:
        """Whether the task runs only if the owner has asked to free space on the target."""
        return self in (Task.DROP_UNLISTED, Task.EMPTY)


class WorkOnTarget(Request["TargetWork"], frozen=True, array_like=True):
    """Start a task on a target, or poll its progress. The reply is `TargetWork`, or the task's error."""

    code = 304
    ticket: Claim16
    """A random id for the task. Repeating the request with the same id polls that task."""
    task: Task
    id: Text = ""
    address: TargetAddress | None = None


class TargetWork(Message, array_like=True, frozen=True):
    """The progress or result of a task on a target."""

    code = 305
    is_done: bool
    copied: Count = 0
    """The number of bytes copied so far."""
    lacking: Count = 0
    """The number of needed blocks that could not be found, or for which there was no disk space."""
    repaired: Count = 0
    """How many blocks were missing or damaged on the target, and were written again."""
    freed: Count = 0
    """The number of bytes freed on the target."""
    is_collection_due: bool = False
    as_of: Count = 0
    """The Unix time of the newest backup that a recovery has read from the target."""
    elsewhere: Count = 0
    """How many of the blocks that could not be copied are on other targets that are unplugged or unreachable."""
    complete_as_of: Count = 0
    """If the backup recovered from the target lacks blocks, the Unix time of the target's last complete backup."""
    may_lack_inherited: bool = False
    """Whether the target may lack files of the owner's revoked computers (see `TargetLine`)."""
    lacks_claims: bool = False
    """Whether a target's update is incomplete only because revoked computers' claims (block lists) are unknown here.

    The count in `lacking` is then only a placeholder for their files.
    """
    skipped: Annotated[tuple[Text, ...], Meta(max_length=SKIPPED_MAX)] = ()
    """The first files that were skipped as damaged, unreadable or not authentic, as paths within the target."""
    skipped_count: Count = 0
    """How many files were skipped, wholly or in part."""
    may_lack_newer: bool = False
    """Whether one of the skipped files may be a state file that is newer than the recovered ones."""
    unreadable: Count = 0
    """How many blocks and claim parts an import wanted, but found damaged or missing on the target."""
    found_fault: Condition | None = None
    """The problem, `EMPTIED` or `DAMAGED`, that an update found on the target before it copied anything; or None."""
    lacks_recovered: bool = False
    """Whether a target's update skipped data of a computer that this one recovered from, since it was found nowhere."""
    lacks_quorum: bool = False
    """Whether too few of the owner's servers answered, so that the update may have missed their newest catalogs."""


class RelyOnTarget(Request[Done], frozen=True, array_like=True):
    """Let a backup complete the target `id` from the source files, without the other targets.

    The node treats blocks that exist only on other targets as lost, so that the backup reads their files again.

    This lasts until the connection closes, or until the message is sent again with `lacks`.
    """

    code = 306
    id: Text
    lacks: SnapshotIds | None = None
    """The snapshots that the target still lacks after the backup; empty if it also lacks current files."""


class RemovalsCopied(Request[Done], frozen=True, array_like=True):
    """Tell the node that its catalog now records the deletions of its files by the owner's other computers.

    `heads` identifies the revisions of the other catalogs from which the deletions were copied. If these are the
    newest, the data that those computers released (unpinned) may now be released on backup targets too.
    """

    code = 307
    heads: Annotated[tuple[DeviceMark, ...], Meta(max_length=1024)]


class ListHeldBack(Request["HeldBack"], frozen=True, array_like=True):
    """List the claims (pins) that this computer has released, but that still keep data on a backup target.

    `id` is the target's id, and `after` is the pagination cursor.
    """

    code = 308
    id: Text
    after: Annotated[bytes, Meta(max_length=16)] = b""


class HeldBack(Message, frozen=True, array_like=True):
    code = 309
    catalogs: Annotated[tuple[Blobs, ...], Meta(max_length=2)]
    """The signed root pointers (heads) of the catalogs in the target's newest backup, and in its last complete one."""
    claims: Claims16
    last: Annotated[bytes, Meta(max_length=16)]
    """The claim after which the next request continues; empty at the end."""


class ListSoleClaims(Request["SoleClaims"], frozen=True, array_like=True):
    """List, in pages, the claims whose data would be lost without the given target.

    With an empty `id`, list this computer's claims that would be lost without the stores of other computers on its
    targets.
    """

    code = 314
    id: Text
    after: Annotated[bytes, Meta(max_length=16)] = b""


class SoleClaims(Message, frozen=True, array_like=True):
    code = 315
    claims: Claims16
    """The next claims whose data exists only on the target, in ascending order; empty at the end."""


class ReleaseOnTarget(Request[Done], frozen=True, array_like=True):
    """Give the node a signed release (unpin) with which the next garbage collection frees space on a full target.

    It covers claims that are already released on this computer (`ListHeldBack`), and is written only if the target is
    full.
    """

    code = 313
    id: Text
    release: Blob


class DescribeWaits(Request["Waits"], frozen=True, array_like=True):
    """Ask why the node may be slow to answer other requests."""

    code = 352


class Waits(Message, frozen=True, array_like=True):
    code = 353
    is_transferring: bool
    """Whether requests to other computers are under way, or wait out an outage. Each of them has its own deadline."""
    silent: Annotated[tuple[Text, ...], Meta(max_length=TARGETS_MAX)] = ()
    """The names of the places whose outage the node is waiting out."""


class SeenCorrections(Struct, frozen=True, array_like=True):
    """The number of bad sectors, corrected by parity on one target, that the owner acknowledges."""

    id: Text
    """The target's id."""
    sectors: Count
    """The target's total of corrected sectors (`ParityStatus.corrected`) that was shown to the owner."""
    damage: Count = 0
    """The target's count of damage beyond parity (`Observations.damage`) that was shown to the owner."""


class AcknowledgeCorrections(Request[Done], frozen=True, array_like=True):
    """End the warnings about the bad sectors that parity has corrected so far."""

    code = 340
    counts: Annotated[tuple[SeenCorrections, ...], Meta(max_length=TARGETS_MAX)] = ()
