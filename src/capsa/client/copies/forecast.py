"""Predict which copies of versions would remain if some nodes left, from local records or by proof of each block."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import TypeAlias

from msgspec import Struct, field
from msgspec.structs import replace

from capsa.client.copies.answers import Presence, ask_holders
from capsa.client.copies.counts import VersionCopies, ask_copies, ask_copy_rule, ask_watched, count_proven
from capsa.client.copies.replication import ask_replication
from capsa.client.files.blocks import block_ids
from capsa.client.link import ControlClient
from capsa.core.catalog.entries import VersionEntry
from capsa.core.control.status import Holders, HoldersReply
from capsa.core.ids import BlockId, ClaimId, NodeId
from capsa.core.members.choices import CopyRule
from capsa.core.messages import LIST_MAX, Request
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnreachableError
from capsa.runtime import in_parallel

Question: TypeAlias = Callable[[tuple[BlockId, ...]], Request[HoldersReply]]
"""A function that builds the request which asks who stores the given blocks. The reply is a `HoldersReply`."""


class RemainingCopies(Struct, frozen=True):
    """The copies of a version that would remain if certain nodes left the network."""

    copies: VersionCopies
    readable: bool = True
    """Whether every block is on a reachable node now, including the nodes that would leave."""
    is_lost: bool = False
    """Whether a block is certainly on no node that stays. Otherwise, a version without copies is only unchecked."""
    silent: frozenset[str] = frozenset()
    """The names of the nodes that stay and did not answer, if they may have a block that no other node has."""
    targets: tuple[str, ...] = ()
    """The names of the independent targets that were counted for the version."""
    further_copies: int = 0
    """The number of copies of the file version on backup targets, beyond those counted in `copies`."""


class _Proof(Struct):
    """The running result of verifying a version's blocks: the lowest numbers of copies found so far."""

    version: VersionEntry
    now: int = LIST_MAX
    """The lowest number of copies of a block on all reachable nodes."""
    left: int = LIST_MAX
    """The lowest number of copies of a block on the reachable nodes that would stay."""
    is_lost: bool = False
    silent: set[str] = field(default_factory=set)

    def remains(self, rule: CopyRule, watched: VersionCopies | None) -> RemainingCopies:
        """Return the forecast for this file version: the proven copies that would remain if certain nodes left.

        Copies beyond the wanted number count too. `rule` and `watched` only determine that number.
        """
        wanted = count_proven(self.version, self.left, rule, watched).wanted
        copies = VersionCopies(self.version, self.left, wanted)
        return RemainingCopies(copies, self.now > 0, self.is_lost, frozenset(self.silent))


async def forecast(
    link: ControlClient, versions: Sequence[VersionEntry], *, home: NodeId, without: Collection[NodeId]
) -> list[RemainingCopies]:
    """Return the copies of each version that would remain if the nodes in `without` left.

    The local node's records are trusted if they show a remaining copy that is online. Otherwise the members are asked,
    because the records cover neither other computers' files nor blocks that other claims keep.
    """
    records = await ask_copies(link, versions, home=home, prove=False, without=without)
    doubtful = [one.version for one in records if not one.present]
    proofs = iter(await prove_remains(link, doubtful, home=home, without=without))
    own = [one.version for one in records if one.wanted and not one.durable and one.version.dot.device == home]
    found, certain = [], await _find_fully_counted(link, own, home)
    for record in records:
        proof = RemainingCopies(record) if record.present else next(proofs)
        # No online node has proven a copy, but the local records show which offline nodes have one.
        if record.wanted and not proof.copies.present:
            is_lost = not record.durable and (proof.is_lost or record.version.claim in certain)
            proof = replace(proof, copies=record, is_lost=is_lost)
        found.append(proof)
    return found


async def _find_fully_counted(link: ControlClient, own: Sequence[VersionEntry], home: NodeId) -> set[ClaimId]:
    """Find the file versions whose copy counts include every node known to store them, even long-absent nodes.

    Returns the claim id of each such version in `own`.
    """
    receipts = await ask_replication(link, (version.claim for version in own))
    return {
        one.version.claim
        for one in await ask_copies(link, own, home=home, prove=False)
        if receipts[one.version.claim].remote <= max(0, one.durable - (not one.offloaded))
    }


async def prove_remains(
    link: ControlClient,
    versions: Sequence[VersionEntry],
    *,
    home: NodeId,
    without: Collection[NodeId] = (),
    question: Question = Holders,
) -> list[RemainingCopies]:
    """Ask the members about every block of the versions, and return the copies outside the nodes in `without`."""
    proofs, waiting = [_Proof(version) for version in versions], list[tuple[_Proof, BlockId]]()

    async def ask() -> None:
        some, waiting[:] = waiting[:], []
        if some:
            answers = await ask_holders(link, question(tuple(block for _, block in some)))
            for index, (proof, _) in enumerate(some):
                holders, presence = answers.holders(index), answers.presence(index, without)
                proof.is_lost |= presence is Presence.ABSENT
                if presence is Presence.UNKNOWN:
                    proof.silent |= answers.silent_names(without)
                proof.now, proof.left = min(proof.now, len(holders)), min(proof.left, len(holders.difference(without)))

    async def add(proof: _Proof, block: BlockId) -> None:
        waiting.append((proof, block))
        if len(waiting) == LIST_MAX:
            await ask()

    async def walk(proof: _Proof) -> None:
        try:
            async for block in block_ids(link, proof.version):
                await add(proof, block)
        except LostConnectionError:
            # Losing the connection to the local node must not be mistaken for a loss of the file.
            raise
        except (IntegrityError, NotFoundError, UnreachableError) as error:
            proof.now = proof.left = 0
            proof.is_lost |= not isinstance(error, UnreachableError)

    # Ask about the root blocks first, because fetching a root that no node has would wait for every offline node.
    for proof in proofs:
        await add(proof, BlockId(proof.version.root))
    await ask()
    await in_parallel(walk, [proof for proof in proofs if proof.now and proof.version.blocks > 1])
    await ask()
    rule = await ask_copy_rule(link) if proofs else CopyRule()
    watched = await ask_watched(link, versions, home=home)
    return [proof.remains(rule, watched.get(proof.version.claim)) for proof in proofs]
