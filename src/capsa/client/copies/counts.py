"""Count the copies of versions, from the local node's records or else by asking the members for proof.

The node has records of the files that this computer stored or inherited from revoked computers. It also watches the
claims of the owner's other computers, and counts their copies as those computers do. Only reports use the watched
counts.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Collection, Iterable, Sequence
from typing import Final

from msgspec import Struct, field
from msgspec.structs import replace

from capsa.client.batches import abatched
from capsa.client.catalog.contents import CatalogView
from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.catalog.conflicts import conflicting_versions
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.view import PathView
from capsa.core.control.catalog import DescribeDevice
from capsa.core.control.commands import Copies, CopiesReply, CopiesWithout, CountWatched, Greet
from capsa.core.control.status import Holders, Unfinished
from capsa.core.copies.redundancy import Redundancy
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.members.choices import CopyRule
from capsa.core.members.named_nodes import AwayLine

BATCH_MAX: Final = 1024
"""The maximum number of claims or blocks in one request."""
_LOOK_SECONDS: Final = 0.2


class VersionCopies(Struct, frozen=True):
    """How many copies a file version has, judged by its least replicated block."""

    version: VersionEntry
    durable: int
    """The number of existing copies, including the local copy."""
    wanted: int
    """The number of copies that the version should have, including the local copy."""
    offline: int = 0
    """How many of the existing copies are on nodes that do not answer."""
    away: tuple[AwayLine, ...] = ()
    """The nodes that do not answer, which include the holders of the offline copies."""
    offloaded: bool = False
    """Whether the version has no local copy."""
    counted: bool = False
    """Whether the local node has records of all the version's blocks."""
    is_safe_on_targets: bool = False
    """Whether backup targets are used instead of other members, and hold enough copies of the version."""
    is_in_conflict: bool = False
    """Whether the version conflicts with another version of its path. Only listings set this."""

    @property
    def under_replicated(self) -> bool:
        """Whether copies on nodes are missing. Decisions and stored records go by this."""
        return self.durable < self.wanted

    @property
    def needed(self) -> int:
        """The number of copies on nodes below which reports warn. It is lowered if targets hold enough copies."""
        return min(self.durable, self.wanted) if self.is_safe_on_targets else self.wanted

    @property
    def lacks_copies(self) -> bool:
        """Whether the version is in too few places. Reports go by this."""
        return self.durable < self.needed

    @property
    def present(self) -> int:
        """The number of copies on nodes that are online."""
        return self.durable - self.offline


async def is_own(link: ControlClient, device: NodeId, *, home: NodeId) -> bool:
    """Whether this computer (`home`) is responsible for a device's files: its own, or a revoked device's."""
    return device == home or (await link.ask(DescribeDevice(device))).revoked


async def wait_for_inheritance(link: ControlClient) -> None:
    """Wait until the node has asked the members that answer for the claims of revoked computers."""
    while True:
        if not (await link.ask(Unfinished())).inheriting:
            return
        await asyncio.sleep(_LOOK_SECONDS)


async def ask_copies(
    link: ControlClient,
    versions: Sequence[VersionEntry],
    *,
    home: NodeId,
    prove: bool = True,
    watched: bool = False,
    without: Collection[NodeId] = (),
) -> list[VersionCopies]:
    """Count the copies of each version, in order. The node's records of the holders in `without` are ignored.

    The local node (`home`) knows the holders of the versions that it stored or inherited. For other versions, the
    members prove only the root block, because proving all blocks every day would keep their disks busy. If `prove` is
    false, these versions count as 0 of 0 copies, unless `watched` allows the counts that the node keeps for the owner's
    other computers.
    """
    found: dict[ClaimId, VersionCopies] = {}
    for batch in batched(versions, BATCH_MAX):
        claims = tuple(version.claim for version in batch)
        reply = await link.ask(CopiesWithout(claims, tuple(without)) if without else Copies(claims))
        found |= _read_reply(reply, batch, counted=True)
    unknown = [version for version in versions if version.claim not in found]
    if prove or watched:
        found |= await ask_watched(link, unknown, home=home)
    if prove and unknown:
        rule = await ask_copy_rule(link)
        for batch in batched(unknown, BATCH_MAX):
            counts = await Holdings().ask(link, [version.root for version in batch])
            for version, proven in zip(batch, counts, strict=True):
                found[version.claim] = count_proven(version, proven, rule, found.get(version.claim))
    return [found.get(version.claim) or VersionCopies(version, 0, 0) for version in versions]


async def ask_watched(
    link: ControlClient, versions: Sequence[VersionEntry], *, home: NodeId
) -> dict[ClaimId, VersionCopies]:
    """Return the local node's counts of copies for versions that the owner's other computers stored, by claim.

    Versions whose claims the node does not know completely are left out.
    """
    found: dict[ClaimId, VersionCopies] = {}
    for batch in batched([version for version in versions if version.dot.device != home], BATCH_MAX):
        reply = await link.ask(CountWatched(tuple(version.claim for version in batch)))
        found |= _read_reply(reply, batch, counted=False)
    return found


def _read_reply(reply: CopiesReply, versions: Sequence[VersionEntry], *, counted: bool) -> dict[ClaimId, VersionCopies]:
    """Convert the local node's reply to a copy count for each file version, keyed by the version's claim id.

    Versions are left out if the node does not know all their blocks. `counted` is copied into each result.
    """
    offloaded, safe = set(reply.offloaded), set(reply.safe_on_targets)
    # A computer that was lost may not have sent all parts of a claim.
    partial = {one.claim for one, blocks in zip(versions, reply.blocks, strict=False) if blocks < one.blocks}
    lines = zip(versions, reply.durable, reply.wanted, reply.offline, strict=True)
    return {
        version.claim: VersionCopies(
            version,
            durable,
            wanted,
            silent,
            reply.away if silent else (),
            offloaded=place in offloaded,
            counted=counted,
            is_safe_on_targets=place in safe,
        )
        for place, (version, durable, wanted, silent) in enumerate(lines)
        if wanted and version.claim not in partial
    }


async def ask_copy_rule(link: ControlClient) -> CopyRule:
    """Return the owner's rule for the number of copies."""
    return (await link.ask(Greet())).copy_rule


def count_proven(
    version: VersionEntry, proven: int, rule: CopyRule, watched: VersionCopies | None = None
) -> VersionCopies:
    """Return a version's copy counts, given how many nodes have just proven that they store it.

    The wanted number does not depend on which computer stored the version, or on who answers. Offline copies count only
    if they appear in `watched`, the local node's count for a version of another of the owner's computers.
    """
    if watched is None:
        wanted = Redundancy(rule.goal(version.copies)).wanted
        return VersionCopies(version, min(proven, wanted), wanted)
    # A proof beyond the known copies may be of a cached block, which replaces no offline copy.
    present = min(proven, watched.wanted - watched.offline)
    return replace(watched, version=version, durable=present + watched.offline)


async def each_copies(
    link: ControlClient,
    contents: CatalogView,
    prefix: str = "",
    *,
    home: NodeId,
    all_versions: bool = False,
    prove: bool = True,
    watched: bool = False,
) -> AsyncIterator[VersionCopies]:
    """Yield the copy counts of the files below a prefix, in path order: of their current versions, or of all.

    For files that the local node (`home`) is not responsible for, `prove` asks the members for proofs of storage, and
    `watched` allows the counts that the node keeps for the owner's other computers.
    """
    scan = contents.scan_all(prefix) if all_versions else contents.scan(prefix, recent=True)
    async for views in abatched(scan, BATCH_MAX):
        versions = [one for view in views for one in (view.versions if all_versions else view.versions[:1])]
        for copies in with_conflicts(await ask_copies(link, versions, home=home, prove=prove, watched=watched), views):
            yield copies


def with_conflicts(found: list[VersionCopies], views: Iterable[PathView]) -> list[VersionCopies]:
    """Return the copy counts with `is_in_conflict` set for the versions that `views` shows to be in conflict."""
    claims = {
        one.claim for view in views if (hidden := conflicting_versions(view)) for one in (view.versions[0], *hidden)
    }
    return [replace(one, is_in_conflict=True) if one.version.claim in claims else one for one in found]


class Holdings(Struct):
    """Accumulates the nodes' proofs that they store a set of blocks."""

    blocks: int = 0
    """The number of blocks that were asked about."""
    least: int = 0
    """The lowest number of proven copies of any block."""
    holders: Counter[NodeId] = field(default_factory=Counter)
    """For each node, how many of the queried blocks it has proven that it stores."""
    drops_local_copies: bool = False
    on_targets: int = 0
    """How many of the blocks that count as local are only on this computer's targets."""
    silent: dict[bytes, str] = field(default_factory=dict)
    """The names of the nodes that did not answer."""

    async def ask(self, link: ControlClient, blocks: Sequence[BlockId], *, here_only: bool = False) -> list[int]:
        """Ask all members to prove between 1 and `LIST_MAX` further blocks, and return each block's number of copies.

        With `here_only`, only the local node is asked.
        """
        proven = [0] * len(blocks)
        reply = await link.ask(Holders(tuple(blocks), here_only))
        self.drops_local_copies = reply.drops_local_copies
        self.on_targets += reply.on_targets
        self.silent |= {line.node: line.name for line in reply.silent}
        for line in reply.nodes:
            held = {index for index in line.indexes if index < len(blocks)}
            self.holders[NodeId(line.node)] += len(held)
            for index in held:
                proven[index] += 1
        self.least = min(self.least, *proven) if self.blocks else min(proven)
        self.blocks += len(blocks)
        return proven
