"""Grade how well a claim is kept, and the messages by which commands learn that of all claims of their owner.

A node grades claims without keys. Only the catalog tells which claims are files, and whether a file has a claim that no
node knows. So a command with keys makes a `FileCount`, and the node remembers it for those without.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Set
from enum import IntEnum
from typing import Annotated, Final

from msgspec import Meta, Struct
from msgspec.structs import replace

from capsa.core.copies.holder_status import SILENT, ClaimRange, HolderStatus, count_copies
from capsa.core.copies.redundancy import CopyStatus
from capsa.core.ids import NodeId
from capsa.core.members.named_nodes import Away, NamedNodes
from capsa.core.messages import LIST_MAX, Claim16, Claims16, Count, Counts, Id, Ids, Message, Root, Text

SHORT_LINES_MAX: Final = 64
TARGETS_MAX: Final = 32
TargetIds = Annotated[tuple[Text, ...], Meta(max_length=TARGETS_MAX)]


class Grade(IntEnum):
    """How a claim is kept, by its worst block; from good to bad."""

    SAFE = 0
    """It has all its copies, and one is on another computer that answers.

    While the network has no other node: it is on a target that is not on the same disk as the owner's files."""
    ASLEEP = 1
    """It has all its copies, but the other computers that have them do not answer."""
    SHORT = 2
    """It is on a second computer, and lacks further copies."""
    ALONE = 3
    """It is on one computer only, and waits for copies."""
    UNCOPIED = 4
    """It is on one of the owner's computers only, as its owner asked."""
    UNKNOWN = 5
    """No computer that could be asked has it. A target may have it."""
    LOST = 6


_GRADES: Final = len(Grade)
_QUICK_SECONDS: Final = 0.2


class Replication(Struct, frozen=True, array_like=True, gc=False):
    """How well one claim is replicated."""

    grade: Grade
    remote: Count = 0
    """Copies of its worst block on computers other than its home, however long these have been offline."""
    goal: Count = 0
    """How many such copies are wanted."""
    claimed: bool = True
    """Whether the node knows the whole claim, and no release of it."""
    exact: bool = True
    """Whether `remote` is all: no member that could not be asked may have further copies."""
    released: bool = False
    waived: Count = 0
    """By how many copies the owner has lowered the goal. Releases and keep rules do not allow for that."""
    watched: bool = False
    """Whether the node only watches the claim, because another computer of the owner repairs it."""
    targets: TargetIds = ()
    """The targets that count for the claim (`capsa.core.copies.locations`)."""
    is_only_on_targets: bool = False
    """Whether the claim would be lost without these targets."""
    has_enough_targets: bool | None = None
    """Whether these targets are enough in place of members; None unless targets take the place of members."""

    @property
    def is_lost_at_nodes(self) -> bool:
        """Whether no node has the claim. Then a backup stores its content again, even if a target has that."""
        return self.grade is Grade.LOST or self.is_only_on_targets

    @property
    def has_enough(self) -> bool:
        """Whether the claim is live, and has as many copies on other computers as its owner asks for now."""
        return self.claimed and not self.is_lost_at_nodes and self.remote >= self.goal - self.waived

    @property
    def has_enough_places(self) -> bool:
        """Whether the claim `has_enough`, or else enough targets where these replace members. Reports go by this."""
        if self.has_enough_targets is None:
            return self.has_enough
        return self.has_enough_targets and not self.is_lost_at_nodes

    @property
    def is_complete(self) -> bool:
        """Whether the claim is live, and has all copies that are wanted on other computers.

        Releases and keep rules go by this. It leaves targets out, so that they never wait for a disk in a drawer.
        """
        return self.claimed and not self.is_lost_at_nodes and self.remote >= self.goal

    def can_replace(self, old: Replication) -> bool:
        """Whether this claim is live, and has the lesser of its goal and the copies of an `old` one."""
        if old.released or old.grade is Grade.LOST or self.is_complete:
            return True
        return self.claimed and not self.is_lost_at_nodes and old.exact and self.remote >= old.remote


def grade_own(status: CopyStatus, *, whole: bool = True) -> Grade:
    """Grade a claim by its receipts. A copy at home is gone unless the store is `whole`."""
    away, gone = status.durable - status.at_home, status.at_home and not whole
    if status.durable <= gone:
        return Grade.LOST
    if not away:
        return Grade.ALONE if status.under_replicated else Grade.UNCOPIED
    if gone or status.under_replicated:
        return Grade.SHORT
    return Grade.ASLEEP if status.offline == away else Grade.SAFE


def count_other(
    claim: ClaimRange, held: Mapping[NodeId, int], statuses: Mapping[NodeId, HolderStatus], *, home: NodeId
) -> CopyStatus:
    """Count the copies of a claim of another `home` of the owner, as that home does (`count_copies`).

    The home's own copy counts like any other: as offline while the home is silent, and as missing once it is lost.
    """
    home_status = statuses.get(home, HolderStatus.LOST)
    if home_status is HolderStatus.LOST:
        claim = replace(claim, offloaded=True)
    found = count_copies([claim], {node: bits for node, bits in held.items() if node != home}, statuses)[claim.claim]
    return replace(found, offline=found.offline + (found.at_home and home_status in SILENT))


def grade_other(
    claim: ClaimRange,
    held: Mapping[NodeId, int],
    statuses: Mapping[NodeId, HolderStatus],
    *,
    home: NodeId,
    me: NodeId,
    computers: Set[NodeId] = frozenset(),
) -> Grade:
    """Grade a claim of another `home` of the owner, by the blocks that nodes have (as for `count_copies`).

    `computers` are the owner's other computers, which give the same grade. The copy of a home that is not among them
    is not missed: that home was revoked, and its claims are counted in full when they are inherited.
    """
    every, statuses = claim.bits, {**statuses, me: HolderStatus.PRESENT}
    counting = {node for node in held if statuses.get(node, HolderStatus.LOST) is not HolderStatus.LOST}

    def have_all(nodes: Iterable[NodeId]) -> bool:
        bits = 0
        for node in nodes:
            bits |= held[node]
        return bits & every == every

    if not have_all(counting):
        return Grade.UNKNOWN
    if not have_all(counting - {home}) or not have_all(counting - {me}):
        # A home without a local copy wants no further one, if its only copy is on this computer.
        is_as_asked = claim.copies == 1 and statuses.get(home) is HolderStatus.PRESENT and have_all(counting - {home})
        return Grade.ALONE if claim.copies and not is_as_asked else Grade.UNCOPIED
    counted = claim if home in computers else replace(claim, offloaded=True, without_local_copy=True)
    if (copies := count_other(counted, held, statuses, home=home)).under_replicated:
        return Grade.SHORT
    answering = {node for node in counting if statuses[node] is HolderStatus.PRESENT}
    readers = {me, *(computers & answering if copies.offline else ())}
    return Grade.SAFE if all(have_all(answering - {reader}) for reader in readers) else Grade.ASLEEP


def rest_after(seconds: float) -> float:
    """Return for how long to pause after a count or a search that took so long: a twentieth of the time is theirs."""
    return 20 * seconds if seconds > _QUICK_SECONDS else 0.0


class Marks(Struct, frozen=True, array_like=True):
    """Hashes of what a count depends on.

    These are the newest `heads` of the owner's computers; the `faults`: the claims that lack copies, with the heads
    that may name them; and the node's further `knowledge`: of claim parts, and of which holders answer.
    `interference` changes when another computer, or another copy of this home, may have ended claims of this one.
    A count loses its marks when one of its `lost_pages` returns, which may list files that nothing claims.
    """

    heads: Root = b""
    faults: Root = b""
    knowledge: Root = b""
    interference: Root = b""


class NeededClaim(Struct, frozen=True, array_like=True):
    """A claim that the catalog needs, and how many `blocks` it has at least."""

    claim: Claim16
    blocks: Count


class LostCatalog(Struct, frozen=True, array_like=True):
    """The newest catalog of a revoked computer, of which no member has all pages."""

    head: Id
    """The digest of its head."""
    computer: Text
    """The name of the computer, or the beginning of its id."""


def unacknowledged(lost: Iterable[LostCatalog], acknowledged: Container[bytes]) -> tuple[LostCatalog, ...]:
    """Return up to `LIST_MAX` lost catalogs whose heads are not among the `acknowledged` ones."""
    return tuple(one for one in lost if one.head not in acknowledged)[:LIST_MAX]


class TargetShare(Struct, frozen=True, array_like=True):
    """How much of the needed data a count found on one target."""

    target: Text
    """The id of the target."""
    files: Count
    """The number of current files for which the target counts."""
    has_rest: bool
    """Whether it also counts for all earlier versions, snapshots and pages of the catalog."""
    has_last_copies: bool = False
    """Whether it has needed data that no node has."""


class TargetCoverage(Struct, frozen=True, array_like=True):
    """What this computer's targets have of the owner's claims. The node knows this without keys."""

    replace_members: bool = False
    """Whether this computer has targets, and the network has no other node."""
    has_catalog: bool = False
    """Whether a target has the newest catalog of this computer."""
    has_enough: bool = False
    """Whether the targets replace members, have that catalog, and are enough for every claim."""
    complete: TargetIds = ()
    """The targets that have the newest catalogs of all of the owner's computers, and count for every claim."""


class FileCount(Struct, frozen=True, array_like=True):
    """How many current `files` had each grade, `at` a Unix time.

    `rest` is the worst grade of all else that the catalog needs: earlier versions, snapshots, and its own pages.
    `only_snapshots`: there are some, and no current file. `damaged` has the ids of the first snapshots that cannot be
    restored whole. `lost_pages` are the first pages of the catalog that were written off: the count knows nothing of
    what they list, so it holds only while they stay away. `unclaimed` has the first claims of revoked computers that
    the node does not know in full, or only watches.
    """

    files: Annotated[tuple[Count, ...], Meta(min_length=_GRADES, max_length=_GRADES)]
    rest: Grade = Grade.SAFE
    marks: Marks = Marks()
    at: Count = 0
    only_snapshots: bool = False
    damaged: Annotated[tuple[Text, ...], Meta(max_length=LIST_MAX)] = ()
    lost_pages: Annotated[tuple[Id, ...], Meta(max_length=LIST_MAX)] = ()
    unclaimed: Annotated[tuple[NeededClaim, ...], Meta(max_length=LIST_MAX)] = ()
    lost_catalogs: Annotated[tuple[LostCatalog, ...], Meta(max_length=LIST_MAX)] = ()
    """The catalogs that the count had to skip, wholly or in part, whether or not the owner has acknowledged that."""
    shares: Annotated[tuple[TargetShare, ...], Meta(max_length=TARGETS_MAX)] = ()
    """What each target had; one that had nothing is left out."""
    conflicts: Count = 0
    """How many files had conflicting versions. The node must not learn their names."""

    @property
    def worst(self) -> Grade:
        """Return the worst grade of anything that was counted."""
        return max((self.rest, *(grade for grade in Grade if self.files[grade])))

    @property
    def is_empty(self) -> bool:
        """Whether the owner had no files and no snapshots. Records of schedules and targets do not count."""
        return not (any(self.files) or self.only_snapshots)

    def of(self, *grades: Grade) -> int:
        """Return how many files have one of these grades."""
        return sum(self.files[grade] for grade in grades)


class SummarizeGrades(Message, frozen=True, array_like=True):
    """Ask how the owner's claims are kept, those of all computers. With `at_once`, no member is asked first."""

    code = 250
    at_once: bool = False


class ShortLine(Struct, frozen=True, array_like=True):
    """How many claims have this many durable copies of this many wanted ones, the home's included."""

    durable: Count
    wanted: Count
    claims: Count


class GradeSummary(Message, frozen=True, array_like=True):
    """`worst` is the worst grade of any claim, and some may be `asleep` besides.

    Those that lack copies are to be on up to `wanted` other nodes. `entries` are those of all catalogs. `uploading`: a
    put is under way. `searching`: the members are being asked for the claims of the owner's other computers.
    `unchecked`: one of these has a head of which neither itself nor a count showed that the node knows all claims.
    `count` is the last one; while the node is `resting` from it, only an outdated loss is worth another.
    """

    code = 251
    worst: Grade
    asleep: bool = False
    wanted: Count = 0
    entries: Count = 0
    uploading: bool = False
    searching: bool = False
    unchecked: bool = False
    marks: Marks = Marks()
    count: FileCount | None = None
    resting: bool = False
    has_only_copy: bool = False
    """Whether this node has the one wanted copy of data that another computer stored without a local copy."""
    damaged_own: Count = 0
    """Damaged blocks in this node's store that only claims of its owner keep."""
    unanswered: NamedNodes = ()
    """The members that have not told which blocks of the owner's other computers they have."""
    acknowledged: Ids = ()
    """The heads of the lost catalogs that the owner has acknowledged on this computer."""
    coverage: TargetCoverage | None = None
    """None from a node of capsa 0.4.0 or earlier. Read it through `targets`."""
    watched_short: Annotated[tuple[ShortLine, ...], Meta(max_length=SHORT_LINES_MAX)] = ()
    """The claims of the owner's other computers that lack copies; none if the summary was asked for `at_once`."""
    awaits_writer: bool = False
    """Whether missing copies wait for the offline computer that stored the data."""
    watched_away: Away = ()
    """The nodes that do not answer, and whose copies of the other computers' blocks still count."""

    @property
    def targets(self) -> TargetCoverage:
        """Return what this computer's targets have."""
        return self.coverage or TargetCoverage()

    @property
    def lost_catalogs(self) -> tuple[LostCatalog, ...]:
        """Return the lost catalogs of the last count that the owner has not acknowledged."""
        return unacknowledged(self.count.lost_catalogs, self.acknowledged) if self.count else ()

    @property
    def current(self) -> FileCount | None:
        """Return the last count, if nothing has changed since."""
        return self.count if self.count is not None and self.count.marks == self.marks else None

    @property
    def conflicts(self) -> int:
        """Return how many files have conflicting versions; 0 if the catalog has changed since the last count."""
        return self.count.conflicts if self.count and self.count.marks.heads == self.marks.heads else 0

    @property
    def is_loss_outdated(self) -> bool:
        """Whether the last count missed something, and the catalog has changed since: it may be needed no more."""
        return (
            self.count is not None and self.count.worst >= Grade.UNKNOWN and self.count.marks.heads != self.marks.heads
        )

    @property
    def suspects_loss(self) -> bool:
        """Whether needed data may be lost or unclaimed, which only a walk over all of it can tell."""
        if self.current is not None:
            return self.current.worst >= Grade.UNKNOWN
        count = self.count or FileCount((0,) * _GRADES)
        return max(self.worst, count.worst) >= Grade.UNKNOWN or count.marks.interference != self.marks.interference

    @property
    def is_all_replicated(self) -> bool:
        """Whether all claims that the node knows have the copies that they want, and none seems to be missing."""
        return self.worst not in (Grade.SHORT, Grade.ALONE) and not self.wanted and not self.suspects_loss

    @property
    def is_count_due(self) -> bool:
        """Whether the files should be counted now. During a put or a search, the result would be outdated at once."""
        resting = self.resting and not self.is_loss_outdated
        return not (self.uploading or self.searching or resting) and (self.unchecked or self.current is None)


def weigh(summary: GradeSummary) -> tuple[Grade, FileCount | None]:
    """Return the worst grade of what the catalog needs, and a count whose figures fit it.

    Without a current count the claims decide, but the last count corrects them. What it could not account for stays so
    until the next count. Claims that it found no file for, as of a put that never ended, are still no fault.
    """
    count, worst = summary.count, summary.worst
    if count is None:
        return worst, None
    if count is summary.current or count.worst >= Grade.UNKNOWN:
        return count.worst, count
    if count.worst <= Grade.ASLEEP and count.marks.faults == summary.marks.faults:
        worst = Grade.ASLEEP if summary.asleep else Grade.SAFE
    return worst, count if count.marks.heads == summary.marks.heads and count.worst == worst else None


def is_passing(count: FileCount, before: FileCount | None, summary: GradeSummary) -> bool:
    """Whether the claims explain what a count did not find: then they also show, without keys, when it is back."""
    knew_all = not summary.unchecked and (before is None or before.worst < Grade.UNKNOWN)
    return count.worst is Grade.UNKNOWN and knew_all and (summary.asleep or summary.worst >= Grade.UNKNOWN)


class GradeClaims(Message, frozen=True, array_like=True):
    """Ask for the grades of claims. One of which the node knows fewer than its `blocks` is not accounted for."""

    code = 252
    claims: Claims16
    blocks: Counts


class Grades(Message, frozen=True, array_like=True):
    """The grade of each claim, and the same with `details`, which nodes of capsa 0.3.0 leave out."""

    code = 253
    grades: Annotated[tuple[Grade, ...], Meta(max_length=LIST_MAX)]
    details: Annotated[tuple[Replication, ...], Meta(max_length=LIST_MAX)] = ()


class KeepCount(Message, frozen=True, array_like=True):
    """Remember a count that took so many `milliseconds`, unless a head is newer. The reply is `Done`."""

    code = 254
    count: FileCount
    milliseconds: Count


class AcknowledgeCatalogs(Message, frozen=True, array_like=True):
    """Remember durably that the owner accepts the loss of the catalogs with these `heads`. The reply is `Done`."""

    code = 255
    heads: Ids


class KeptCount(Struct, frozen=True, array_like=True):
    """What `state.db` keeps: the last count, and the digests of `checked` heads (`GradeSummary.unchecked`)."""

    count: FileCount | None = None
    checked: tuple[Id, ...] = ()
    discoveries: Count = 0
    """How many counts met `unclaimed` data or returned pages. Each such count makes all targets outdated."""
    acknowledged: Ids = ()
    """As in `GradeSummary`."""
    reports_lost_catalogs: bool = False
    """False if an earlier release wrote this: it took a head for checked even if the catalog was lost."""
