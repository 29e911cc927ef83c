"""Grade how well a claim is replicated, and define the control messages that report these grades.

A node grades claims without the owner's keys. But only the catalog tells which claims are files, and whether a file has
a claim that no node knows. So a command with keys counts the files (`FileCount`), and the node caches that count for
commands without keys.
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
from capsa.core.messages import LIST_MAX, Claim16, Claims16, Count, Counts, Done, Id, Ids, Message, Request, Root, Text

SHORT_LINES_MAX: Final = 64
TARGETS_MAX: Final = 32
TargetIds = Annotated[tuple[Text, ...], Meta(max_length=TARGETS_MAX)]


class Grade(IntEnum):
    """How safely a claim is replicated, judged by its worst block. Higher values are worse."""

    SAFE = 0
    """The claim has all its copies, and at least one is on another computer that is online.

    In a network without other nodes, the claim is on a target that is not on the same disk as the owner's files.
    """
    ASLEEP = 1
    """The claim has all its copies, but the other computers that store them are offline."""
    SHORT = 2
    """The claim is stored on at least two computers, but has fewer copies than wanted."""
    ALONE = 3
    """The claim is stored on only one computer, and is waiting for its copies."""
    UNCOPIED = 4
    """The claim is stored on only one of the owner's computers, because the owner asked for no further copies."""
    UNKNOWN = 5
    """No reachable computer has the claim's data. A target may have it."""
    LOST = 6


_GRADES: Final = len(Grade)
_QUICK_SECONDS: Final = 0.2


class Replication(Struct, frozen=True, array_like=True, gc=False):
    """How well one claim is replicated."""

    grade: Grade
    remote: Count = 0
    """The number of remote copies of the claim's worst block, however long their holders have been offline."""
    goal: Count = 0
    """The number of remote copies that are wanted."""
    claimed: bool = True
    """Whether the node knows all parts of the claim, and the claim is not released."""
    exact: bool = True
    """Whether the count of remote copies is exact. It is not if an unreachable member may have further copies."""
    released: bool = False
    waived: Count = 0
    """By how much the owner has lowered the wanted number of copies since the data was stored.

    Decisions to release old data, and the keep rules, ignore this reduction.
    """
    watched: bool = False
    """Whether the node only watches the claim, because another computer of the owner repairs it."""
    targets: TargetIds = ()
    """The ids of the targets that have a complete copy of the claim (`capsa.core.copies.locations`)."""
    is_only_on_targets: bool = False
    """Whether the claim's data exists only on targets, and on no node."""
    has_enough_targets: bool | None = None
    """Whether the claim's data is on enough backup targets; None unless the network has targets but no other node."""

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
        """Whether reports show the claim as fully copied: on nodes, or on targets if these stand in for members."""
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
        """Whether this claim is replicated well enough that an old claim can be released in its favour.

        It must be live, and have either all its wanted copies or as many as the old claim. An old claim that is
        released or lost can always be replaced.
        """
        if old.released or old.grade is Grade.LOST or self.is_complete:
            return True
        return self.claimed and not self.is_lost_at_nodes and old.exact and self.remote >= old.remote


def grade_own(status: CopyStatus, *, whole: bool = True) -> Grade:
    """Grade the replication of one of this computer's claims. `whole` is false if the local store has lost data."""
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
    """Count the copies of a claim that another of the owner's computers made, as that computer would (`count_copies`).

    `home` is that computer. Its local copy counts like any other: as offline while it does not answer, and as missing
    once it counts as lost.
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
    """Rate how safely the data of a claim (pin) by another of the owner's computers (`home`) is replicated.

    `held` has each node's blocks as a bit mask. `computers` are the owner's other computers, which arrive at the same
    grade. If the claim's computer is not among them, it was revoked, and its copy is not counted as missing: its claims
    are counted in full when another computer takes them over.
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
        # A computer that keeps no local copy and wants one remote copy is satisfied by the copy on this computer.
        is_as_asked = claim.copies == 1 and statuses.get(home) is HolderStatus.PRESENT and have_all(counting - {home})
        return Grade.ALONE if claim.copies and not is_as_asked else Grade.UNCOPIED
    counted = claim if home in computers else replace(claim, offloaded=True, without_local_copy=True)
    if (copies := count_other(counted, held, statuses, home=home)).under_replicated:
        # Another of the owner's computers that has a block's only copy reports that, and this one must agree.
        return Grade.SHORT if all(have_all(counting - {other}) for other in computers) else Grade.ALONE
    answering = {node for node in counting if statuses[node] is HolderStatus.PRESENT}
    readers = {me, *(computers & answering if copies.offline else ())}
    return Grade.SAFE if all(have_all(answering - {reader}) for reader in readers) else Grade.ASLEEP


def pause_after_count(seconds: float) -> float:
    """Return the seconds to wait before repeating a replication check that took `seconds`.

    This limits counting the files, and searching for claims, to 5 % of the time.
    """
    return 20 * seconds if seconds > _QUICK_SECONDS else 0.0


class CountFingerprint(Struct, frozen=True, array_like=True):
    """Hashes that tell whether the cached statistics of how well files are replicated (`FileCount`) are current.

    They cover the inputs of these statistics. They are cleared when a lost catalog page reappears, since that page may
    list files that nothing claims.
    """

    heads: Root = b""
    """A hash of the newest catalog heads of the owner's computers."""
    faults: Root = b""
    """A hash that changes when the set of under-replicated claims changes, or a catalog that may refer to them."""
    knowledge: Root = b""
    """A hash that changes when the node's known claims (lists of pinned blocks) or the online holders change."""
    interference: Root = b""
    """A hash that changes when another computer, or a copy of this one, may have released this computer's claims."""


class NeededClaim(Struct, frozen=True, array_like=True):
    """A claim that the catalog refers to, and the minimum number of blocks that it must have."""

    claim: Claim16
    blocks: Count


class LostCatalog(Struct, frozen=True, array_like=True):
    """The newest catalog of a revoked computer, of which no member has the head and all pages."""

    head: Id
    """The digest of the lost catalog's head, or `MissingHead.loss` if the head itself is lost."""
    computer: Text
    """The name of the computer, or the beginning of its id."""


def unacknowledged(lost: Iterable[LostCatalog], acknowledged: Container[bytes]) -> tuple[LostCatalog, ...]:
    """Return up to `LIST_MAX` of the lost catalogs whose warning the owner has not dismissed.

    `acknowledged` has the digests that identify the catalogs whose warning was dismissed.
    """
    return tuple(one for one in lost if one.head not in acknowledged)[:LIST_MAX]


class TargetShare(Struct, frozen=True, array_like=True):
    """How much of the owner's data one target has, according to a file count."""

    target: Text
    """The id of the target."""
    files: Count
    """The number of current files of which the target has a complete copy."""
    has_rest: bool
    """Whether the target also has all earlier versions, snapshots and catalog pages."""
    has_last_copies: bool = False
    """Whether the target has needed data that no node has."""


class TargetCoverage(Struct, frozen=True, array_like=True):
    """What this computer's targets have of the owner's claims. The node knows this without keys."""

    replace_members: bool = False
    """Whether this computer has targets, and the network has no other node."""
    has_catalog: bool = False
    """Whether a target has the newest catalog of this computer."""
    has_enough: bool = False
    """Whether targets stand in for other members, have the newest catalog, and store every claim sufficiently."""
    complete: TargetIds = ()
    """The targets that have the newest catalogs of all of the owner's computers, and the data of every claim."""


class FileCount(Struct, frozen=True, array_like=True):
    """The result of counting the owner's files by how safely they are replicated."""

    files: Annotated[tuple[Count, ...], Meta(min_length=_GRADES, max_length=_GRADES)]
    """The number of current files with each grade, indexed by `Grade`."""
    rest: Grade = Grade.SAFE
    """The worst replication grade of the data other than current files: earlier versions, snapshots and the catalog."""
    marks: CountFingerprint = CountFingerprint()
    at: Count = 0
    """The Unix time at which the files were counted."""
    only_snapshots: bool = False
    """Whether the owner has snapshots, but no current files."""
    damaged: Annotated[tuple[Text, ...], Meta(max_length=LIST_MAX)] = ()
    """The ids of the first snapshots that cannot be restored completely."""
    lost_pages: Annotated[tuple[Id, ...], Meta(max_length=LIST_MAX)] = ()
    """The ids of the catalog blocks that were given up as lost while the files were counted, up to a limit.

    The count is valid only while they stay missing.
    """
    unclaimed: Annotated[tuple[NeededClaim, ...], Meta(max_length=LIST_MAX)] = ()
    """The claims (pins) of revoked computers that are still needed, but that this node does not maintain yet.

    The node either does not know all their blocks, or has not taken them over. A long list is cut off.
    """
    lost_catalogs: Annotated[tuple[LostCatalog, ...], Meta(max_length=LIST_MAX)] = ()
    """The lost catalogs of revoked computers, some or all of whose files could not be counted.

    This includes the losses that the owner has acknowledged.
    """
    shares: Annotated[tuple[TargetShare, ...], Meta(max_length=TARGETS_MAX)] = ()
    """How much of the data each target had. Targets that had nothing are left out."""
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


class SummarizeGrades(Request["GradeSummary"], frozen=True, array_like=True):
    """Ask how well the claims of all of the owner's computers are replicated."""

    code = 250
    at_once: bool = False
    """Whether to reply from what the node already knows, without asking any member first."""


class ShortLine(Struct, frozen=True, array_like=True):
    """The number of claims with a given number of durable and of wanted copies, both including the local copy."""

    durable: Count
    wanted: Count
    claims: Count


class GradeSummary(Message, frozen=True, array_like=True):
    """A summary of how well all of the owner's claims are replicated, with the last file count."""

    code = 251
    worst: Grade
    """The worst grade of any claim."""
    asleep: bool = False
    """Whether the remote copies of some claims are all on offline nodes."""
    wanted: Count = 0
    """The highest number of remote copies that any under-replicated claim wants."""
    entries: Count = 0
    """The total number of entries in all of the owner's catalogs."""
    uploading: bool = False
    """Whether a put is running."""
    searching: bool = False
    """Whether the node is asking the members for the claims of the owner's other computers."""
    unchecked: bool = False
    """Whether the summary may be incomplete, because another of the owner's computers may have data unknown here.

    That computer's newest catalog may need claims that this node does not know. Either that computer, or a command that
    reads the catalog to count the files, can rule this out.
    """
    marks: CountFingerprint = CountFingerprint()
    count: FileCount | None = None
    """The cached statistics of how many files have each replication grade. They may be out of date."""
    resting: bool = False
    """Whether the files' replication statistics were computed so recently that computing them again must wait.

    The wait does not apply if they report missing data that may no longer be needed.
    """
    has_only_copy: bool = False
    """Whether this node has the one wanted copy of data that another computer stored without a local copy."""
    damaged_own: Count = 0
    """The number of damaged blocks in this node's store that only its own owner's claims need."""
    unanswered: NamedNodes = ()
    """The members that have not told which blocks of the owner's other computers they have."""
    acknowledged: Ids = ()
    """The digests that identify the lost catalogs whose warning the owner has dismissed on this computer."""
    coverage: TargetCoverage | None = None
    """What the targets have; None if that is not known. Read it through `targets`."""
    watched_short: Annotated[tuple[ShortLine, ...], Meta(max_length=SHORT_LINES_MAX)] = ()
    """The claims of the owner's other computers that lack copies; none if the summary was asked for `at_once`."""
    awaits_writer: bool = False
    """Whether missing copies wait for the offline computer that stored the data."""
    watched_away: Away = ()
    """The offline nodes that hold data of the owner's other computers, and whose copies do not count as lost yet."""
    lacks_zones: bool = False
    """Whether some blocks have all their copies, but in fewer zones than placement gives them."""
    lag_milliseconds: Count | None = None
    """Set if the node is `searching` only for the newest data of the owner's other computers.

    The figures then cover what they had stored this many milliseconds ago.
    """
    covers_finished_writes: bool = False
    """Whether this node is a server, and the grades cover all finished writes even while it is `searching`.

    The owner's other computers have then confirmed that their newest data has all its copies.
    """

    def covers_data_of(self, *, seconds_ago: float) -> bool:
        """Whether the figures include all the data that the node knew of at that time.

        While another computer is written to without a pause, the node never stops `searching`. So a command that waits
        for figures asks for those of the time at which it began.
        """
        if self.lag_milliseconds is None:
            return not self.searching
        return self.lag_milliseconds <= seconds_ago * 1000

    @property
    def targets(self) -> TargetCoverage:
        """Return how much of the owner's data this computer's targets have."""
        return self.coverage or TargetCoverage()

    @property
    def lost_catalogs(self) -> tuple[LostCatalog, ...]:
        """Return the revoked computers' catalogs that were found to be lost, unless the owner dismissed the warning."""
        return unacknowledged(self.count.lost_catalogs, self.acknowledged) if self.count else ()

    @property
    def current(self) -> FileCount | None:
        """Return the cached statistics of how well the files are replicated, or None unless they are up to date."""
        return self.count if self.count is not None and self.count.marks == self.marks else None

    @property
    def conflicts(self) -> int:
        """Return how many files have conflicting versions; 0 if the catalog has changed since the last count."""
        return self.count.conflicts if self.count and self.count.marks.heads == self.marks.heads else 0

    @property
    def is_loss_outdated(self) -> bool:
        """Whether the cached replication statistics report missing data, but the catalog has changed since.

        The missing data may then no longer be needed.
        """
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
        """Whether the statistics of how well the files are replicated should be computed again now.

        During a put, or a search for other computers' claims, the result would be outdated at once.
        """
        resting = self.resting and not self.is_loss_outdated
        return not (self.uploading or self.searching or resting) and (self.unchecked or self.current is None)


def effective_grade(summary: GradeSummary) -> tuple[Grade, FileCount | None]:
    """Return the worst replication grade of the needed data, and the cached file statistics if they agree with it.

    If these statistics are outdated, the grades of the claims decide, with two corrections. Data that was found missing
    stays missing until the files are counted again. Claims for which no file was found, such as those of an unfinished
    put, still do not lower the grade.
    """
    count, worst = summary.count, summary.worst
    if count is None:
        return worst, None
    if count is summary.current or count.worst >= Grade.UNKNOWN:
        return count.worst, count
    if count.worst <= Grade.ASLEEP and count.marks.faults == summary.marks.faults:
        worst = Grade.ASLEEP if summary.asleep else Grade.SAFE
    return worst, count if count.marks.heads == summary.marks.heads and count.worst == worst else None


def is_loss_temporary(count: FileCount, before: FileCount | None, summary: GradeSummary) -> bool:
    """Whether the data that new replication statistics (`count`) report as missing is only temporarily unreachable.

    `before` has the previous statistics. The node's own `summary` must show the outage too, so that the node can tell
    without the owner's keys when the data is back.
    """
    knew_all = not summary.unchecked and (before is None or before.worst < Grade.UNKNOWN)
    return count.worst is Grade.UNKNOWN and knew_all and (summary.asleep or summary.worst >= Grade.UNKNOWN)


class GradeClaims(Request["Grades"], frozen=True, array_like=True):
    """Ask for the replication grades of some claims."""

    code = 252
    claims: Claims16
    blocks: Counts
    """The expected number of blocks of each claim. If the node knows fewer, the claim counts as unaccounted for."""


class Grades(Message, frozen=True, array_like=True):
    """The replication grade of each requested claim."""

    code = 253
    grades: Annotated[tuple[Grade, ...], Meta(max_length=LIST_MAX)]
    details: Annotated[tuple[Replication, ...], Meta(max_length=LIST_MAX)] = ()


class KeepCount(Request[Done], frozen=True, array_like=True):
    """Have the node cache statistics of how well the files are replicated, for commands that run without keys.

    `milliseconds` is how long they took to compute. Nothing is cached if the catalog has changed since.
    """

    code = 254
    count: FileCount
    milliseconds: Count


class AcknowledgeCatalogs(Request[Done], frozen=True, array_like=True):
    """Remember durably that the owner accepts the loss of the catalogs with these `heads`."""

    code = 255
    heads: Ids


class StoredCount(Struct, frozen=True, array_like=True):
    """The node's cached statistics of how well the files are replicated, and related facts, as saved in `state.db`."""

    count: FileCount | None = None
    checked: tuple[Id, ...] = ()
    """The digests of the catalog versions (heads) that were checked to need no claims (pins) unknown to the node."""
    discoveries: Count = 0
    """How often a scan of the catalog found needed data that was not claimed (pinned), or lost pages that are back.

    Each such discovery makes all backup targets count as outdated.
    """
    acknowledged: Ids = ()
    """The digests that identify the lost catalogs whose warning the owner has dismissed on this computer."""
    reports_lost_catalogs: bool = False
    """Whether this record was written by a version of capsa that warns of lost catalogs.

    Earlier versions marked such catalogs as checked instead.
    """
