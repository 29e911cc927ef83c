"""Find and release the claims of this computer that keep no needed data.

A claim is *replaced* if the catalog has a removed entry with it: it can never be named again, and goes at once. Any
other is *unexplained*. It may be left from a command that died, but a disk image that was put back also believes its
catalog complete, so such a claim waits until `capsa.core.copies.reconciliation` says that it is due.
"""

from __future__ import annotations

from collections.abc import Iterable, Set
from contextlib import suppress
from functools import partial
from typing import Final

from msgspec import Struct

from capsa.client.catalog.current import Branch, CurrentContents
from capsa.client.catalog.recovery import ask_remote_heads
from capsa.client.commit.recorder import CatalogTransaction, Recorder
from capsa.client.files.blocks import unless_unreadable
from capsa.client.link import ControlClient
from capsa.client.listings.patch import PUBLICATIONS, THUMBNAILS, Notes, claim_prefix_for
from capsa.client.listings.snapshots import read_snapshots
from capsa.client.needs.releases import find_relied_on
from capsa.client.needs.walk import NeededData
from capsa.core.batches import batched
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.heads import newest
from capsa.core.control.catalog import SyncWithMembers
from capsa.core.control.claims import BATCH_SIZE, ListClaims
from capsa.core.control.copies import ListStranded, StopCountingCopies, Stranded
from capsa.core.control.status import Status
from capsa.core.copies.reconciliation import Suspects, next_pass
from capsa.core.encoding import decode, encode
from capsa.core.ids import ClaimId, NodeId
from capsa.core.messages import LIST_MAX
from capsa.core.snapshots.record import SnapshotState
from capsa.errors import FormatError, UnreachableError

_NOTE: Final = "unexplained claims"
_NOTE_SIZE_MAX: Final = 1 << 30
_NOT_NOW: Final = "Unneeded data cannot be released now"


class SweepResult(Struct, frozen=True):
    """The result of a garbage collection that releases the claims (pins) which no file or snapshot needs."""

    released: int = 0
    """The number of claims that were released."""
    unexplained: int = 0
    """The number of claims that nothing refers to, but that are kept for now."""
    hindered: bool = False
    """Whether the garbage collection could not be finished."""


class _Unneeded(Struct):
    """The claims (pins) that garbage collection may release, because no file or snapshot needs them."""

    replaced: dict[ClaimId, VersionEntry]
    """The claims of file versions that were removed from the catalog, each with its version."""
    unexplained: set[ClaimId]
    """The claims that the catalog does not mention at all, such as those left by a command that died."""


class ClaimSweeper:
    """Garbage collection: finds and releases the claims that neither the catalog nor a snapshot needs.

    The caller must ensure that no other command of this computer changes snapshots at the same time.
    """

    def __init__(self, recorder: Recorder, notes: Notes, devices: Iterable[NodeId]) -> None:
        """Set up the garbage collection of the claims (pins) of `devices`: this computer, and possibly revoked ones."""
        self._recorder = recorder
        self._link = recorder.link
        self._notes = notes
        self._spared = {claim_prefix_for(recorder, THUMBNAILS, device) for device in devices}
        """The claim id prefixes of thumbnails and publications, which release their unused claims themselves."""
        self._spared.add(claim_prefix_for(recorder, PUBLICATIONS, recorder.owner.device))

    async def run(self, *, at_once: bool = False) -> SweepResult:
        """Release the unneeded claims whose grace period has ended.

        With `at_once`, there is no grace period, and the claims of revoked computers are included.

        Raises `UnreachableError` unless the members confirm that this computer has the whole catalog.
        """
        heard = await self._link.ask(SyncWithMembers())
        contents, chain, claims, in_progress = await self._recorder.transact(partial(self._list, inherited=at_once))
        if not claims:
            return SweepResult()
        states = SnapshotState.WHOLE, SnapshotState.ENDING, SnapshotState.BEGUN
        snapshots = await read_snapshots(self._link, contents, *states, with_unreadable=True)
        needed = await NeededData.open(self._link, contents, snapshots)
        found = await self._find_unneeded(needed, claims, in_progress)
        if not found.replaced and not found.unexplained:
            self._notes.write(_NOTE, b"")
            return SweepResult()
        silent = await self._confirm(contents, chain)
        if at_once and (silent or heard.behind or needed.pages.out_of_reach):
            raise _not_now("a computer that does not answer may know of files that need it")
        due = (
            found.unexplained if at_once else set() if needed.unreadable else self._take_due(found.unexplained, silent)
        )
        going = {*found.replaced, *due}
        going -= await find_relied_on(needed, going, found.replaced)
        await self._recorder.release(sorted(going))
        return SweepResult(len(going), len(found.unexplained - going))

    async def _list(
        self, transaction: CatalogTransaction, *, inherited: bool
    ) -> tuple[CurrentContents, NodeId, set[ClaimId], set[ClaimId]]:
        """Read the catalog and the node's claims (pins) as of one moment, so that garbage collection can compare them.

        Returns the catalog, the device id under which this computer writes it, all unreleased claims, and those of puts
        in progress. `inherited` includes the claims taken over from revoked computers.
        """
        claims, in_progress, after = set[ClaimId](), set[ClaimId](), b""
        while True:
            reply = await self._link.ask(ListClaims(after, inherited))
            if reply.withholding:
                raise _not_now("no other computer has the newest catalog yet")
            claims.update(map(ClaimId, reply.claims))
            in_progress.update(ClaimId(reply.claims[place]) for place in reply.in_progress)
            if not (after := reply.after):
                return transaction.before, transaction.chain, claims, in_progress

    async def _find_unneeded(self, needed: NeededData, claims: set[ClaimId], in_progress: Set[ClaimId]) -> _Unneeded:
        async for need in needed.everything():
            claims.discard(need.claim)
        # Whatever the catalog refers to stays claimed even if it is not needed. It is released when it is removed.
        claims -= {page.claim async for _, page in needed.contents.pages()}
        removed: dict[ClaimId, VersionEntry] = {}
        async for view in needed.contents.scan_all():
            claims.difference_update(one.claim for one in (*view.metadata, *view.snapshots, *view.implicitly_removed))
            removed |= {one.claim: one for one in (*view.removed, *view.removed_metadata) if one.claim in claims}
        replaced = {claim: version for claim, version in removed.items() if claim in claims}
        spared = self._spared | {
            one.record.batch for one in needed.snapshots if one.record.state is SnapshotState.BEGUN
        }
        return _Unneeded(
            replaced, {one for one in claims - in_progress - replaced.keys() if one[:BATCH_SIZE] not in spared}
        )

    async def _confirm(self, contents: CurrentContents, chain: NodeId) -> set[bytes]:
        """Raise unless garbage collection is safe: the catalog is complete, and other nodes confirm it as the newest.

        `chain` is the device id under which this computer writes its catalog. Returns the ids of the nodes that did not
        answer.
        """
        contents.check_whole(_NOT_NOW)
        has_branch = not {Branch.BEYOND, Branch.AWAY}.isdisjoint(contents.branches.values())
        if contents.awaited or has_branch or (await self._link.ask(Status())).joining:
            raise _not_now("parts of the catalog are unreachable, or not merged yet")
        heard, heads = await ask_remote_heads(self._link, contents.owner.network)
        theirs = newest(heads).get((contents.owner.keys.owner, chain))
        if (heard.answered or heard.silent) and (not heard.answered or theirs != contents.newest.get(chain)):
            raise _not_now("the other computers do not confirm that this one has its newest catalog")
        return {node.node for node in heard.silent}

    def _take_due(self, unexplained: Set[ClaimId], silent: Set[bytes]) -> set[ClaimId]:
        earlier = Suspects()
        # If the note is missing or damaged, the grace period begins again.
        with suppress(FormatError):
            earlier = decode(Suspects, self._notes.read(_NOTE), size_max=_NOTE_SIZE_MAX)
        due, suspects = next_pass(earlier, unexplained, silent, int(self._recorder.clock.now()))
        self._notes.write(_NOTE, encode(suspects))
        return due


def _not_now(reason: str) -> UnreachableError:
    return UnreachableError(f"{_NOT_NOW}: {reason}.", "Run the command again when all computers are online.")


async def disregard_unnamed(link: ControlClient, contents: CurrentContents) -> None:
    """Have the node stop counting the copies of revoked computers' data that is beyond repair, and that nothing needs.

    A computer that is lost in the middle of a put can leave claims (pins) on such data. They are not released, because
    a catalog that is found later may refer to them.
    """
    with unless_unreadable():
        stranded, reply = set[bytes](), Stranded()
        while (reply := await link.ask(ListStranded(reply.part))).part:
            stranded.update(reply.claims)
        if not stranded:
            return
        needed = await NeededData.open(link, contents)
        async for need in needed.everything():
            stranded.discard(need.claim)
        if not (contents.gaps or contents.awaited or needed.pages.out_of_reach):
            for some in batched(sorted(stranded), LIST_MAX):
                await link.ask(StopCountingCopies(tuple(some)))
