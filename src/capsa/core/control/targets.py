"""Messages to the home's node about targets: add, list and remove them, and have it work on one."""

from __future__ import annotations

from enum import IntEnum, StrEnum
from typing import Annotated, Final

from msgspec import Meta, Struct

from capsa.core.copies import grades
from capsa.core.messages import Blob, Blobs, Claim16, Claims16, Count, Id, Message, Text
from capsa.core.target_kinds import TargetKind, kind_of

TARGETS_MAX: Final = grades.TARGETS_MAX
SKIPPED_MAX: Final = 16
SnapshotIds = Annotated[tuple[Text, ...], Meta(max_length=1024)]
_Path = Annotated[bytes, Meta(max_length=4096)]


class TargetAddress(Struct, frozen=True, array_like=True):
    """Where a target is: the absolute path of a folder, or a location of another kind with its settings."""

    location: _Path
    mount: _Path = b""
    """The mount point of the folder's file system. The same path below another one is where the disk may turn up."""
    endpoint: Text = ""
    region: Text = ""
    credentials: _Path = b""
    """The file with the bucket's access key; without one, the environment has it."""

    @property
    def kind(self) -> TargetKind:
        return kind_of(self.location.decode(errors="replace"))


class DeviceMark(Struct, frozen=True, array_like=True):
    """The number of the newest head of a device that a target has."""

    device: Id
    sequence: Count


class Condition(StrEnum):
    """The state in which a target was found last."""

    PRESENT = "present"
    ABSENT = "absent"
    """Its disk is not plugged in or mounted, or its server is out of reach. That is normal, and it keeps counting."""
    UNREADABLE = "unreadable"
    """Requests to it fail. That says nothing about its contents, so it keeps counting, too."""
    DAMAGED = "damaged"
    """A read has found that it lacks data which it had. That data does not count until an update has replaced it."""
    EMPTIED = "emptied"
    """It answers, and has no backup of this computer."""


class ParityStatus(Struct, frozen=True, array_like=True):
    """What the node knows of the parity on one target."""

    is_on: bool = False
    """Whether this computer writes parity there. Reads use the existing parity in any case."""
    corrected: Count = 0
    """How many bad sectors of 4 KiB this computer has corrected since it added the target."""
    acknowledged: Count = 0
    """How many of those sectors the owner has acknowledged."""
    unrepaired: Count = 0
    """How many files with corrected sectors have not been rewritten yet."""
    unprotected: Count = 0
    """How many of this computer's objects should have parity, and have none."""
    lacks_space: bool = False
    """Whether the target is too full for the parity of those objects."""


class TargetLine(Struct, frozen=True, array_like=True):
    """What the node knows of one target. Times are Unix times; 0 stands for never."""

    id: Text
    name: Text
    address: TargetAddress
    added: Count
    updated: Count = 0
    """When it last had everything."""
    heads: Annotated[tuple[DeviceMark, ...], Meta(max_length=1024)] = ()
    """The catalog that it had then."""
    is_current: bool = False
    """Whether that is the catalog of this moment."""
    is_present: bool = False
    """Whether it was there when the node looked last."""
    is_busy: bool = False
    shares_disk: bool = False
    """Whether it is on the same disk as the files, and so would be lost with them."""
    size: Count = 0
    """The bytes that this computer has on it."""
    only_there: Count = 0
    """The bytes that are neither on this computer nor on another target."""
    bin_days: Count = 0
    failure: Text = ""
    """Why the last update did not finish, unless the target was simply absent."""
    lacks: SnapshotIds = ()
    """The earlier snapshots that it lacks all the same, because their content is only on other targets."""
    may_lack_inherited: bool = False
    """Whether a member has not answered since a revocation, or a lost catalog is not acknowledged."""
    has_read_error: bool = False
    """Whether reading a block from it has failed since its last update."""
    fault: Condition | None = None
    """`UNREADABLE`, `DAMAGED` or `EMPTIED`, if it was found to be so."""
    listed: Count | None = None
    """When its newest state was written; None if this computer has no record of what its states list."""
    has_data: bool = False
    """Whether a new computer could recover anything from it."""
    lacks_other_computers: bool = False
    """Whether another computer of the owner has files that it does not have."""
    is_out_of_reach: bool = False
    """Whether it is on a server, and the last attempt could not connect to that server."""
    parity: ParityStatus = ParityStatus()

    @property
    def condition(self) -> Condition:
        """Return the state in which it was found last."""
        return self.fault or (Condition.ABSENT if self.is_absent else Condition.PRESENT)

    @property
    def is_absent(self) -> bool:
        """Whether it is unplugged or out of reach, whatever else is wrong with it."""
        return self.is_unplugged or self.is_out_of_reach

    @property
    def is_unplugged(self) -> bool:
        """Whether it is a disk or a share that was not there when the node looked last."""
        return self.address.kind.is_removable and not (self.is_present or self.fault is Condition.UNREADABLE)

    @property
    def as_of(self) -> int:
        """Return the time at which it had what is recorded of it."""
        return max(self.updated, self.listed or 0)


class ListTargets(Message, frozen=True, array_like=True):
    """Ask for the targets. With `look`, the node first looks which disks are plugged in. The reply is `Targets`."""

    code = 300
    look: bool = False


class Targets(Message, frozen=True, array_like=True):
    code = 301
    lines: Annotated[tuple[TargetLine, ...], Meta(max_length=TARGETS_MAX)]


class AddTarget(Message, frozen=True, array_like=True):
    """Use the target at an address from now on, and create it if there is none. The reply is `TargetAdded`.

    `key` is the owner's `state_key`. Where a known target is expected, a new one is created only `in_its_place`.
    """

    code = 302
    address: TargetAddress
    key: Id
    name: Text = ""
    bin_days: Count = 0
    shares_disk: bool = False
    in_its_place: bool = False
    parity: bool | None = None
    """Whether to write parity to the target; None keeps the present choice."""

    def __repr__(self) -> str:
        return "AddTarget()"


class TargetAdded(Message, frozen=True, array_like=True):
    """The target; whether it `is_new` to this computer; and the bytes of this computer's files."""

    code = 303
    line: TargetLine
    is_new: bool
    size: Count


class Task(IntEnum):
    """What the node can do with a target."""

    UPDATE = 0
    """Copy all that the target lacks, and write a new state."""
    CHECK = 1
    """Read all of this computer's data on it first, and replace what is damaged."""
    COLLECT = 2
    """Update it, and delete what has been in its bin for long enough. The command vouches that this is safe."""
    RECOVER = 3
    """Take in the catalogs and claims of all computers that use it. The blocks stay there.

    With an address in place of an id, copy the owner's data from that node's data directory or bucket prefix."""
    IMPORT = 4
    """Take the blocks that this node should hold from another member's target, which has only an address."""
    REMOVE = 5
    """Forget it, once the blocks that only it has are fetched."""
    ABANDON = 6
    """Forget it, and give up those blocks."""
    DROP_UNLISTED = 7
    """As `COLLECT`, and also delete the released data that no state has ever listed, without the bin's period."""
    EMPTY = 8
    """As `COLLECT`, but delete all released data without the bin's period."""

    @property
    def collects(self) -> bool:
        """Whether the task deletes from the target."""
        return self in (Task.COLLECT, Task.DROP_UNLISTED, Task.EMPTY)


class WorkOnTarget(Message, frozen=True, array_like=True):
    """Begin a task, or ask how far the one with this random `ticket` is. The reply is `TargetWork`, or its error."""

    code = 304
    ticket: Claim16
    task: Task
    id: Text = ""
    address: TargetAddress | None = None


class TargetWork(Message, array_like=True, frozen=True):
    """How far a task is."""

    code = 305
    is_done: bool
    copied: Count = 0
    """In bytes."""
    lacking: Count = 0
    """How many needed blocks could not be found, or had no room."""
    repaired: Count = 0
    """How many blocks were missing or damaged on the target, and were written again."""
    freed: Count = 0
    """In bytes."""
    is_collection_due: bool = False
    as_of: Count = 0
    """The Unix time of the newest state that was recovered."""
    elsewhere: Count = 0
    """How many of the `lacking` blocks are on other targets, which are absent."""
    complete_as_of: Count = 0
    """If a recovered state lacks blocks, the Unix time of the last one before it that lacked none."""
    may_lack_inherited: bool = False
    """As in `TargetLine`."""
    lacks_claims: bool = False
    """Whether `lacking` only stands for files of revoked computers whose claims this computer does not know."""
    skipped: Annotated[tuple[Text, ...], Meta(max_length=SKIPPED_MAX)] = ()
    """The first files that were skipped as damaged, unreadable or not authentic, by their paths below its id."""
    skipped_count: Count = 0
    """How many files were skipped, wholly or in part."""
    may_lack_newer: bool = False
    """Whether one of the skipped files may be a newer state than those that a recovery has taken in."""
    unreadable: Count = 0
    """How many blocks and claim parts an import wanted, but found damaged or missing on the target."""
    found_fault: Condition | None = None
    """`EMPTIED` or `DAMAGED`, if an update found the target so before it copied anything."""
    lacks_recovered: bool = False
    """Whether an update has left out recovered data of another computer, because no place had that data."""


class RelyOnTarget(Message, frozen=True, array_like=True):
    """Count the blocks that are only on other targets as lost, so that a backup stores them again from its folder.

    That lasts until the session ends, or until this is sent again with the snapshots that the target then still
    `lacks`: none if it lacks current files, too. The reply is `Done`.
    """

    code = 306
    id: Text
    lacks: SnapshotIds | None = None


class RemovalsCopied(Message, frozen=True, array_like=True):
    """Say that this computer's catalog has those removals of these `heads` that concern it. The reply is `Done`.

    If they are the newest heads, targets may now get the releases that came from the owner's other computers.
    """

    code = 307
    heads: Annotated[tuple[DeviceMark, ...], Meta(max_length=1024)]


class ListHeldBack(Message, frozen=True, array_like=True):
    """Ask for the next claims that are released on this computer, but not on a target. The reply is `HeldBack`."""

    code = 308
    id: Text
    after: Annotated[bytes, Meta(max_length=16)] = b""


class HeldBack(Message, frozen=True, array_like=True):
    code = 309
    catalogs: Annotated[tuple[Blobs, ...], Meta(max_length=2)]
    """The signed heads of the target's newest state, and of its last complete one."""
    claims: Claims16
    last: Annotated[bytes, Meta(max_length=16)]
    """The claim to go on after; empty at the end."""


class ListSoleClaims(Message, frozen=True, array_like=True):
    """Ask for the next claims that would be lost without a target, behind the claim `after`.

    With an empty `id`, ask for this computer's claims that would be lost without the stores of other computers on its
    targets. The reply is `SoleClaims`.
    """

    code = 314
    id: Text
    after: Annotated[bytes, Meta(max_length=16)] = b""


class SoleClaims(Message, frozen=True, array_like=True):
    code = 315
    claims: Claims16
    """In ascending order; empty at the end."""


class ReleaseOnTarget(Message, frozen=True, array_like=True):
    """Have the next `Task.COLLECT` write a release of `HeldBack` claims, if the target is full. The reply is `Done`."""

    code = 313
    id: Text
    release: Blob


class ListTargetKinds(Message, frozen=True, array_like=True):
    """Ask which kinds of targets the node can use. The reply is `TargetKinds`.

    A node that does not know this message takes every location for a folder, unless it begins with `s3://`.
    """

    code = 350


class TargetKinds(Message, frozen=True, array_like=True):
    code = 351
    names: Annotated[tuple[Text, ...], Meta(max_length=64)]


class SeenCorrections(Struct, frozen=True, array_like=True):
    """The corrections on one target that the owner has seen."""

    id: Text
    """The target's id."""
    sectors: Count
    """Its `ParityStatus.corrected` at that time."""


class AcknowledgeCorrections(Message, frozen=True, array_like=True):
    """End the warnings about the bad sectors that parity has corrected so far. The reply is `Done`.

    A node that knows this message also knows `AddTarget.parity`, so a message without `counts` tests for that field.
    """

    code = 340
    counts: Annotated[tuple[SeenCorrections, ...], Meta(max_length=TARGETS_MAX)] = ()
