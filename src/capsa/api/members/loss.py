"""Predict which files would be lost with some nodes, and fetch their last copies beforehand.

The commands `what-if`, `revoke`, `leave --now`, `evict` and `bin empty` report these predictions. A prediction goes by
the records, so a command that gives up copies calls `read_copies` first.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from typing import Final

from msgspec.structs import replace

from capsa.advice import Advice
from capsa.api.home.connection import CommandContext
from capsa.api.home.node_status import ask_peers
from capsa.api.results import LastCopies, Loss, peer_of
from capsa.api.targets.listing import ask_targets
from capsa.client.batches import abatched
from capsa.client.bin.listing import BinState, list_binned
from capsa.client.copies.answers import ask_holders
from capsa.client.copies.counts import BATCH_MAX, VersionCopies
from capsa.client.copies.forecast import RemainingCopies, forecast, prove_remains
from capsa.client.copies.replication import ask_replication, locate_versions
from capsa.client.copies.verification import CopyVerifier, VerifiedVersion
from capsa.client.link import ControlClient
from capsa.client.needs.walk import NeededData
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.claims import BinHolders
from capsa.core.control.copies import FindLastCopies, Rescue, Rescued
from capsa.core.control.status import Holders
from capsa.core.control.targets import TargetLine
from capsa.core.copies.grades import Grade
from capsa.core.hash_set import HashSet
from capsa.core.health.targets import protecting
from capsa.core.ids import NodeId, format_id
from capsa.core.messages import LIST_MAX
from capsa.errors import CapsaError
from capsa.suppression import suppress_and_log

_NAMED_MAX: Final = 8


class LossCount:
    """Accumulates the predicted remaining copies of file versions into a `Loss`.

    `holders` is the number of remaining other computers that store copies; None if this computer is itself lost.
    """

    def __init__(self, *, holders: int | None = None) -> None:
        self._holders = holders
        self._counts = Counter[str]()
        self.silent = set[str]()
        """The names of the nodes that did not answer, and may have what no other node has."""
        self._targets = set[str]()
        self._names: dict[bool, dict[str, None]] = {False: {}, True: {}}
        """Example paths of files that would have no copy, grouped by whether they are still readable now."""

    def add(self, left: RemainingCopies, kind: str = "lost") -> None:
        """Count the remaining copies of one version.

        `kind` names the field of `Loss` to increment if no copy remains. The default is the field for current files.
        """
        copies, counts = left.copies, self._counts
        if kind == "lost":
            counts["files"] += 1
            counts["one_copy"] += copies.present == copies.durable == 1 and not left.further_copies
            self._targets.update(left.targets)
            counts["fewer"] += copies.present > 0 and copies.under_replicated
            if copies.offloaded and copies.present and self._holders is not None:
                counts["offloaded_short"] += copies.wanted > self._holders
        if not copies.present:
            counts[kind if left.is_lost else "unknown"] += 1
            self.silent.update(() if left.is_lost else left.silent)
            counts["fetchable"] += left.readable
            counts["fetchable_size"] += copies.version.size if left.readable else 0
            if len(names := self._names[left.readable]) < _NAMED_MAX:
                names[copies.version.key] = None

    def result(self) -> Loss:
        """Return the accumulated prediction of how many files would be lost. Its list of nodes is left empty."""
        names = tuple(self._names[False] | self._names[True])[:_NAMED_MAX]
        silent, targets = tuple(sorted(self.silent)), tuple(sorted(self._targets))
        return replace(Loss((), 0, 0, 0, 0, 0), names=names, silent=silent, targets=targets, **self._counts)


async def predict_loss(
    connection: CommandContext, nodes: Collection[NodeId], *, only_targets: Collection[str] | None = None
) -> Loss:
    """Predict how losing some nodes would affect the files of all the owner's computers, and of other members.

    `only_targets` has the ids of the targets whose copies count. By default, those of all independent targets do.
    """
    link, home = connection.link, connection.home.node
    peers, contents = await ask_peers(link), await connection.contents()
    staying = [peer for peer in peers if peer.node not in nodes]
    holders = None if home in nodes else sum(peer.node != home and peer.capacity > 0 for peer in staying)
    count = LossCount(holders=holders)
    needed, targets = await NeededData.open(link, contents), protecting(await ask_targets(connection))
    targets = [line for line in targets if only_targets is None or line.id in only_targets]
    async for batch in abatched(_kept_versions(needed), BATCH_MAX):
        found = await forecast(link, [version for version, _ in batch], home=home, without=nodes)
        for (_, kind), left in zip(batch, await _add_targets(connection, found, targets, nodes), strict=True):
            count.add(left, kind)
    others, whole = await find_last_copies(link, nodes)
    going = tuple(peer_of(peer, connection.clock.now()) for peer in peers if peer.node in nodes)
    out_of_reach = needed.select(needed.pages.out_of_reach)
    unlisted = len({*contents.gaps, *(one.device for one in out_of_reach)})
    metadata = await _count_last_metadata(needed, nodes, targets, count.silent)
    loss = replace(count.result(), nodes=going, others=others, others_counted=whole)
    return replace(loss, unlisted=unlisted, metadata=metadata)


async def _add_targets(
    connection: CommandContext,
    found: Sequence[RemainingCopies],
    targets: Sequence[TargetLine],
    going: Collection[NodeId],
) -> Sequence[RemainingCopies]:
    """Add the copies on backup targets to the predictions for versions that would be on at most one online node.

    If a node still has the version, targets count as extra copies, and do not replace the copies that members should
    have.
    """
    versions = [left.copies.version for left in found if left.copies.present <= 1]
    if not targets or not versions:
        return found
    located = await locate_versions(connection.link, versions, home=connection.home.node)
    replications = {version.claim: one for version, one in zip(versions, located, strict=True)}

    def add(left: RemainingCopies) -> RemainingCopies:
        version = left.copies.version
        if (replication := replications.get(version.claim)) is None:
            return left
        having = [line for line in targets if line.id in replication.targets]
        names = tuple(line.name for line in having)
        if left.copies.present:
            # Without a local copy, the content on a target has been counted already, as this computer's copy.
            counts_home = connection.home.node not in going and not left.copies.offloaded
            may_be_counted = counts_home and any(line.only_there for line in having)
            return replace(left, targets=names, further_copies=len(having) - may_be_counted)
        is_safe_on_targets = bool(replication.has_enough_targets) and replication.grade is Grade.SAFE
        copies = max(int(is_safe_on_targets), len(having))
        wanted = copies if replication.has_enough_targets else max(copies, left.copies.wanted)
        return RemainingCopies(VersionCopies(version, copies, wanted), targets=names) if copies else left

    return [add(left) for left in found]


async def _count_last_metadata(
    needed: NeededData, nodes: Collection[NodeId], targets: Sequence[TargetLine], silent: set[str]
) -> int:
    """Return how many blocks of metadata are on these nodes, and on no other node that answers or independent target.

    The names of the nodes that may have them, too, are added to `silent`.
    """
    count, independent = 0, {line.id for line in targets}
    async for needs in abatched((need async for need in needed.everything() if need.version is None), LIST_MAX):
        known = await ask_replication(needed.link, (need.claim for need in needs)) if targets else {}
        if not (
            blocks := [one.block for one in needs if not known or independent.isdisjoint(known[one.claim].targets)]
        ):
            continue
        answers = await ask_holders(needed.link, Holders(tuple(blocks)))
        last = sum(1 for holders in map(answers.holders, range(len(blocks))) if holders and holders.issubset(nodes))
        silent.update(answers.silent_names(nodes) if last else ())
        count += last
    return count


async def try_predict_loss(
    connection: CommandContext, nodes: Collection[NodeId], seconds: float | None = None
) -> Loss | None:
    """Predict the data loss if some nodes were gone; None if that fails or times out.

    A damaged catalog must not prevent a computer's removal from the network.
    """
    with suppress_and_log(CapsaError, TimeoutError, reason="The result says that the loss is unknown."):
        async with asyncio.timeout(seconds):
            return await predict_loss(connection, nodes)
    return None


async def predict_bin_loss(connection: CommandContext) -> Loss:
    """Predict which of the owner's removed versions would be unrecoverable if this computer's bin were emptied."""
    link, home = connection.link, connection.home.node
    count = LossCount()
    binned = list_binned(link, await connection.contents(), now=connection.clock.now())
    versions = (one.removed.version async for one in binned if one.blocks.here and one.state is BinState.WHOLE)
    async for batch in abatched(versions, BATCH_MAX):
        for left in await prove_remains(link, batch, home=home, question=BinHolders):
            count.add(left)
    return count.result()


async def _kept_versions(needed: NeededData) -> AsyncIterator[tuple[VersionEntry, str]]:
    """Yield each file version in the catalog or a snapshot, with its category in a prediction of data loss.

    The category names a field of `Loss`: `lost` for a current version, `older` for an earlier version, and
    `in_snapshots` for a version that only snapshots have.
    """
    async for version, need in needed.distinct_versions():
        if not version.is_folder_metadata:
            yield (
                version,
                "in_snapshots" if need.view is None else "lost" if version is need.view.versions[0] else "older",
            )


async def find_last_copies(
    link: ControlClient, nodes: Collection[NodeId], owners: Sequence[bytes] = ()
) -> tuple[tuple[LastCopies, ...], bool]:
    """Return how much data of each other member exists only on the given nodes, and whether the count is complete.

    `owners` restricts the result to certain members.
    """
    reply = await link.ask(FindLastCopies(tuple(sorted(nodes)), tuple(owners)))
    lines = (LastCopies(format_id(one.owner), one.name, one.size_bytes) for one in reply.owners)
    return tuple(sorted(lines, key=lambda line: (-line.size, line.name))), reply.whole


async def read_copies(connection: CommandContext, progress: Callable[[int], None]) -> None:
    """Read all needed data on this computer, and have the reachable holders read and prove their copies.

    Damaged copies no longer count afterwards. Targets are not read. `progress` gets the bytes that were checked.
    """
    needed = await NeededData.open(connection.link, await connection.contents())
    verifier, seen = CopyVerifier(connection.link, deep=True, progress=progress), HashSet()
    async for needs in abatched(needed.everything(), BATCH_MAX):
        versions = {need.version.cap: need.version for need in needs if need.version and need.version.cap not in seen}
        await verifier.verify_versions(list(versions.values()))
        for cap in versions:
            seen.add(cap)
        if pages := [(need.device, need.claim, need.block) for need in needs if need.version is None]:
            await verifier.verify_pages(VerifiedVersion(), pages, needed.contents.copies)


async def try_read_copies(connection: CommandContext, progress: Callable[[int], None]) -> bool:
    """Call `read_copies`, and return whether it has succeeded. If not, a prediction of no loss proves nothing."""
    with suppress_and_log(CapsaError, reason="The caller reports that the loss is unknown."):
        await read_copies(connection, progress)
        return True
    return False


async def rescue(link: ControlClient, nodes: Collection[NodeId], progress: Callable[[int], None]) -> tuple[int, Advice]:
    """Fetch this owner's blocks that only these nodes have; return their bytes, and why some may be missing."""
    going, size, hindrance = tuple(sorted(nodes)), 0, Advice()
    for node in going:
        reply = Rescued(0, more=True)
        try:
            while reply.more:
                reply = await link.ask(Rescue(going, node, reply.after))
                progress(reply.size)
                size += reply.size
        except CapsaError as error:
            hindrance = error.message + error.advice
    return size, hindrance
