"""Read the owner's current catalog, according to the catalog heads that the local node knows.

If pages of another device's tree are unavailable, the rest of that tree is read together with the trees of its earlier
heads (`capsa.core.catalog.gaps`). A computer never falls back like this for the chain of heads that it writes itself,
because its next commit would be built on the incomplete tree.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from contextlib import suppress
from enum import StrEnum
from itertools import takewhile
from typing import Final

from msgspec import Struct

from capsa.advice import advise
from capsa.client.catalog.contents import CatalogPageCache, CatalogView
from capsa.client.link import ControlClient
from capsa.core.batches import batched
from capsa.core.catalog.branches import count_missing_entries
from capsa.core.catalog.gaps import Gap, incomplete, matters, prune, refuse_read
from capsa.core.catalog.heads import Head, newest, open_root
from capsa.core.catalog.pages import Inner, Page, PageRef
from capsa.core.control.catalog import DescribeDevice, MissingHead
from capsa.core.control.commands import Heads
from capsa.core.copies.grades import FileCount, LostCatalog
from capsa.core.ids import BlockId, NetworkId, NodeId
from capsa.core.keys import OwnerKeys
from capsa.core.members.choices import CopyRule
from capsa.core.messages import LIST_MAX
from capsa.core.quorum.faults import advise_on_eventual_consistency
from capsa.core.quorum.requirement import Caller
from capsa.core.text.advice import may_be_on_target
from capsa.errors import IntegrityError, LostConnectionError, NotFoundError, UnreachableError

_PATIENCE_SECONDS: Final = 3.0
"""How long to wait for other nodes to send the pages of a forked catalog's other branch."""


class Branch(StrEnum):
    """How a side branch of a device's forked catalog relates to the device's newest catalog."""

    CONTAINED = "contained"
    """This side branch of a forked catalog adds nothing: the device's newest catalog has all its entries."""
    BEYOND = "beyond"
    """This side branch of a forked catalog has entries that the device's newest catalog lacks."""
    LOST = "lost"
    """This side branch of a forked catalog cannot be read, because some of its pages are missing from every node."""
    AWAY = "away"
    """This side branch of a forked catalog cannot be read at the moment, because some of its pages are unreachable."""


class CatalogLostError(NotFoundError):
    """A catalog page is missing from every node.

    Only a new data directory can continue, with the remaining pages and with earlier catalogs.
    """

    def __init__(self, cause: NotFoundError) -> None:
        if may_be_on_target(cause.hint):
            super().__init__(f"A part of your catalog cannot be read. {cause.message}", cause.advice)
            return
        super().__init__(
            "A part of your catalog is damaged or lost on every computer.",
            advise(
                "If this lasts, stop the node and run `capsa recover --home NEW --replaces NAME` with this "
                "computer's name: the new data directory reads the rest, and earlier catalogs."
            ),
        )


class Owner(Struct, frozen=True):
    """The owner of a catalog, and the device that writes it."""

    keys: OwnerKeys
    network: NetworkId
    device: NodeId
    copies: int
    """The owner's default number of remote copies. Catalog pages always get this number, whatever a put asks for."""
    raised_by: int = 0
    """By how much the owner has raised the default number of copies (`capsa.core.members.choices`).

    Existing claims that are at most this far below the default get the default number of copies.
    """
    lowered: tuple[int, ...] = ()
    """Earlier, higher defaults for the number of copies. For claims with these numbers, the new default is enough."""

    def copies_of(self, claimed: int) -> int:
        """Return how many remote copies are made of data that was stored with `claimed` copies.

        The result can be higher if the owner has raised the default since.
        """
        return CopyRule(self.copies, self.copies - self.raised_by).wanted(claimed)

    def lowered_goal(self, claimed: int) -> int:
        """Return how many copies suffice for a claim: its own number, or the default if that was lowered since."""
        return self.copies if claimed in self.lowered else claimed


class CurrentContents(CatalogView):
    """The owner's current catalog: the union of the newest catalog trees of all the owner's devices."""

    def __init__(
        self,
        link: ControlClient,
        owner: Owner,
        heads: Iterable[bytes],
        lasting: CatalogPageCache | None = None,
    ) -> None:
        """Parse the signed catalog heads. `lasting` is an optional page cache. Call `read` to handle gaps and forks."""
        self.copies = owner.copies
        parse = Head.parse if lasting is None else lasting.heads.parse
        self.heads = [head for one in heads if _is_usable(head := parse(one, owner.network), owner)]
        self.owner = owner
        self._keys = owner.keys
        newest_heads = newest(head for head in self.heads if head.owner == owner.keys.owner)
        self.newest = {device: head for (_, device), head in newest_heads.items()}
        super().__init__(
            link, {device: open_root(head, owner.keys) for device, head in self.newest.items()}, lasting=lasting
        )
        link.note_reader(self, self.heads)
        self.entries = sum(head.entries for head in self.newest.values())
        self.lamport = max((head.lamport for head in self.newest.values()), default=0)
        self.branches: dict[Head, Branch] = {}
        """For each side branch of a forked catalog, by its head (root pointer): whether it is readable and adds
        entries.

        A head whose tree lacks pages is also in `newest` once the later heads of its chain are merged.
        """
        self.partial: dict[NodeId, bool] = {}
        """For each device whose newest catalog tree is partly unreadable, whether an earlier tree is complete.

        `roots` points to the readable rest of each tree.
        """
        self.remains: dict[NodeId, dict[Head, PageRef]] = {}
        """For each device whose newest catalog is partly unreadable, the roots of the trees that were salvaged.

        They are keyed by their catalog heads (root pointers), newest first.
        """
        self.gaps: dict[NodeId, Gap] = {}
        """The devices whose newest catalogs are missing or partly unreadable, in a way that the user must be told."""
        self.awaited: set[NodeId] = set()
        """The devices, revoked or not, whose catalogs lack blocks that an offline node may have."""
        self._outside_cluster: set[NodeId] = set()
        """The devices with missing pages whose writes no quorum covers, if this computer is a server in a cluster."""
        self.missing_pages: dict[BlockId, None] = {}
        """The ids of the catalog pages that could not be fetched, as an ordered set."""
        self.lost_catalogs: list[LostCatalog] = []
        """The catalogs of revoked devices that have lost their head or pages, unless the owner acknowledged that."""
        self._acknowledged_losses: list[LostCatalog] = []
        self._fallbacks: list[Head] = []

    @property
    def all_heads(self) -> list[Head]:
        """The newest catalog head of each device, followed by the heads of side branches."""
        return list(dict.fromkeys((*self.newest.values(), *self.branches)))

    @property
    def is_plain(self) -> bool:
        """Whether the catalog is just the newest tree of each device, without forks or missing pages."""
        return not (self.branches or self.partial or self.gaps or self.awaited)

    @property
    def trusts_summaries(self) -> bool:
        # The branches of a fork may have different entries under the same ids.
        return self.is_plain

    def needs_recheck(self) -> bool:
        """Whether it is time to check again that the local node has all catalog pages of the other devices."""
        others = {root.id for device, root in self.roots.items() if root and device != self.owner.device}
        return bool(others and self._link.gaps.unchecked(others, asyncio.get_running_loop().time()))

    def lost_catalogs_since(self, count: FileCount | None) -> list[LostCatalog]:
        """Return the revoked computers' catalogs that have lost data, even if the owner has acknowledged the loss.

        `count` is the previous check of all files. A catalog that it reported as lost is still included while offline
        nodes may have the missing pages.
        """
        awaited = {head.digest for device, head in self.newest.items() if device in self.awaited}
        earlier = [one for one in count.lost_catalogs if one.head in awaited] if count else []
        return [*self.lost_catalogs, *self._acknowledged_losses, *earlier]

    def root_of(self, head: Head) -> PageRef | None:
        """Decrypt and return the reference to the root page of a catalog head."""
        return open_root(head, self._keys)

    def check_whole(self, consequence: str) -> None:
        """Raise `IncompleteError` if a part of the catalog is unreadable. `consequence` begins the error's message."""
        if self.gaps:
            raise incomplete(self.gaps.values(), consequence)

    def check_read(self) -> None:
        """Raise `IncompleteError` if a file that was found may have been changed or removed in an unreadable part."""
        if self.gaps:
            raise refuse_read(self.gaps.values())

    def check_current(self) -> None:
        """Raise `IncompleteError` if an earlier catalog stands in for one that may have an acknowledged write."""
        if gaps := [gap for device, gap in self.open_gaps().items() if device not in self._outside_cluster]:
            error = incomplete(gaps, "The result could be out of date")
            error.advice += advise_on_eventual_consistency()
            raise error

    def open_gaps(self) -> dict[NodeId, Gap]:
        """Return the reported gaps, and also those of revoked devices whose missing pages an offline node may have."""
        awaited = sorted(self.awaited - self._outside_cluster)
        return {device: Gap(device, revoked=True) for device in awaited} | self.gaps

    async def read(self, missing: Iterable[MissingHead] = ()) -> CurrentContents:
        """Prepare the catalog for reading, and return `self`.

        This fetches the other devices' catalog trees, falls back to earlier trees where pages are missing, and adds the
        side branches of forked catalogs. `missing` has the newer heads that the node knows to exist.
        """
        for one in missing:
            gap = Gap(NodeId(one.device), one.name)
            if one.revoked:
                self.lost_catalogs.append(LostCatalog(one.loss, gap.called))
            else:
                self._note(gap)
        await self._fetch_or_fall_back()
        await self._read_branches()
        return self

    async def tolerate_gap(self, device: NodeId, *, lost: bool) -> bool:
        reply = await self._link.ask(DescribeDevice(device))
        if not reply.own and not reply.revoked:
            self._note(Gap(device, reply.name))
        if not reply.own and not lost:
            self.awaited.add(device)
            # Readers report the gap even for a revoked device, whose gaps do not block removals.
            self._link.gaps.note(Gap(device, reply.name, reply.revoked))
        return not reply.own

    async def _fetch(self, ref: PageRef) -> memoryview:
        try:
            return await super()._fetch(ref)
        except NotFoundError as error:
            raise CatalogLostError(error) from None

    def _note(self, gap: Gap) -> None:
        self.gaps[gap.device] = gap
        self._link.gaps.note(gap)

    async def _fetch_or_fall_back(self) -> None:
        """Fetch the catalog pages of the other devices, and fall back to earlier trees where pages are missing.

        This must precede all reading, because a reader that met a gap later could not retract the entries that it has
        yielded.
        """
        log, now = self._link.gaps, asyncio.get_running_loop().time()
        trusted = None if await self._is_own_head_a_branch() else self.owner.device
        others = {device: root for device, root in self.roots.items() if root and device != trusted}
        missing = await self._gather(list(others.values()))
        for device, root in others.items():
            left = await self._prune(root, missing)
            if left == root:
                log.found_whole([root.id], now)
            else:
                await self._fall_back(self.newest[device], left, missing)

    async def _is_own_head_a_branch(self) -> bool:
        """Whether the catalog head (root pointer) that is listed for this device was superseded after a fork.

        That is so if the device has started a new chain of heads after a fork, and has already merged a later head of
        its old chain.
        """
        if self.owner.device not in self.newest or len(self.newest) == 1:
            return False
        return (await self._link.ask(DescribeDevice(self.owner.device))).newest_merged

    async def _fall_back(self, head: Head, left: PageRef | None, missing: dict[BlockId, bool]) -> None:
        """Add a device's earlier catalog trees to the view, because its newest tree lacks pages.

        `left` is the readable rest of the newest tree. Earlier trees are added until one is complete or already merged.
        """
        reply = await self._link.ask(DescribeDevice(head.device))
        if reply.own:
            # A member who was offline has brought an old head of a chain that this computer has left.
            if reply.newest_merged:
                self.roots[head.device] = left
                self.branches[head] = Branch.LOST if all(missing.values()) else Branch.AWAY
            return
        self.roots[head.device] = left
        remains = self.remains[head.device] = {head: left} if left else {}
        earlier = [Head.parse(signed, self.owner.network) for signed in reply.earlier]
        self._fallbacks += earlier
        self._link.note_reader(self, (*self.heads, *self._fallbacks))
        apart = takewhile(lambda one: one.digest not in reply.merged, earlier)
        trees = [(one, root) for one in apart if (root := self.root_of(one)) is not None]
        missing = missing | await self._gather([root for _, root in trees])
        whole = next((one for one in earlier if one.digest in reply.merged), None)
        for one, root in trees:
            if (left := await self._prune(root, missing)) is not None:
                self.roots[NodeId(one.digest)] = left
                remains[one] = left
            if left == root:
                whole = one
                break
        self.partial[head.device] = whole is not None
        # A catalog from a target may be older than the last one that was fully replicated.
        complete_missing = head.complete is not None and (whole is None or whole.sequence < head.complete.sequence)
        lost = reply.acknowledged or reply.given_up or all(missing.values())
        gap = Gap(head.device, reply.name, reply.revoked)
        if not lost:
            self.awaited.add(head.device)
        elif reply.revoked:
            losses = self._acknowledged_losses if reply.acknowledged else self.lost_catalogs
            losses.append(LostCatalog(head.digest, gap.called))
        if reply.is_outside_cluster and not reply.revoked:
            self._outside_cluster.add(head.device)
            if not complete_missing:
                # A laptop may fall asleep after it has sent a head. That is as if the head had not arrived yet.
                return
        if matters(revoked=reply.revoked, lost=lost, complete_missing=complete_missing):
            self._note(gap)

    async def _gather(self, roots: Sequence[PageRef]) -> dict[BlockId, bool]:
        """Fetch all pages of the trees to the local node. Return the missing pages, each with whether it is lost.

        Subtrees that were found complete recently are skipped, because a new tree shares most pages with the last one.
        """
        log, now = self._link.gaps, asyncio.get_running_loop().time()
        missing: dict[BlockId, bool] = {}
        checked: set[BlockId] = set()
        level = dict.fromkeys(roots, True)
        while unchecked := log.unchecked((ref.id for ref in level), now):
            checked |= unchecked
            level = {ref: may_be_inner for ref, may_be_inner in level.items() if ref.id in unchecked}
            for some in batched({ref.id: ref for ref in level}.values(), LIST_MAX):
                reply = await self._link.gather_blocks([ref.id for ref in some], [ref.claim for ref in some])
                missing |= dict.fromkeys(map(BlockId, reply.missing), reply.lost)
            below: dict[PageRef, bool] = {}
            for ref in (ref for ref, may_be_inner in level.items() if may_be_inner and ref.id not in missing):
                try:
                    if isinstance(page := await self._page(ref), Inner):
                        below |= {child.page: page.height > 1 for child in page.items}
                except LostConnectionError:
                    raise
                except (NotFoundError, UnreachableError) as error:
                    # The local node has just reported that it has this page, so its copy is corrupt.
                    missing[ref.id] = isinstance(error, NotFoundError)
            level = below
        if not missing:
            log.found_whole(checked, now)
        self.missing_pages |= dict.fromkeys(missing)
        return missing

    async def _prune(self, root: PageRef, missing: dict[BlockId, bool]) -> PageRef | None:
        if not missing:
            return root
        made: dict[BlockId, Page] = {}
        left = await self.drive(prune(root, missing, made))
        self._link.gaps.add_pruned(made)
        return left

    async def _read_branches(self) -> None:
        """Add to the view each side branch of a forked catalog that has entries which the newest tree lacks.

        Branches whose pages are unavailable are left out.
        """
        for head in self.heads:
            if head.owner == self._keys.owner and head != self.newest[head.device] and head not in self.branches:
                branch = await self._compare(head)
                if branch is Branch.LOST and await self._outlives_newest(head):
                    branch = Branch.BEYOND
                self.branches[head] = branch
                if branch is Branch.BEYOND:
                    self.roots[NodeId(head.digest)] = self.root_of(head)
                    self.entries += head.entries
                    self.lamport = max(self.lamport, head.lamport)

    async def _outlives_newest(self, head: Head) -> bool:
        """Whether a side branch of a forked catalog is fully readable, while the newest branch has lost pages.

        If so, the lost pages are pruned from the view. The device then starts a new chain of catalog heads, as after
        any fork, and builds nothing on the incomplete tree.
        """
        branch, newest_root = self.root_of(head), self.roots[head.device]
        if branch is None or newest_root is None or await self._gather([branch]):
            return False
        missing = await self._gather([newest_root])
        if not missing or not all(missing.values()):
            return False
        self.roots[head.device] = await self._prune(newest_root, missing)
        return True

    async def _compare(self, head: Head) -> Branch:
        try:
            async with asyncio.timeout(_PATIENCE_SECONDS):
                missing = await self.drive(count_missing_entries(self.roots[head.device], self.root_of(head)))
        except IntegrityError, NotFoundError:
            return Branch.LOST
        except UnreachableError, TimeoutError:
            return Branch.AWAY
        return Branch.BEYOND if missing else Branch.CONTAINED


def _is_usable(head: Head, owner: Owner) -> bool:
    """Whether a catalog head may be used: a head of another of the owner's devices must be decryptable.

    Otherwise a stolen device could lock the other devices out by publishing an invalid head.
    """
    if head.owner != owner.keys.owner or head.device == owner.device:
        return True
    with suppress(IntegrityError):
        open_root(head, owner.keys)
        return True
    return False


async def ask_heads(
    link: ControlClient, last: bytes = b"", *, may_be_stale: bool = False, caller: Caller | None = None
) -> list[bytes]:
    """Ask the local node for the newest signed catalog heads of the owner's devices, after the device id `last`.

    A node that requires a quorum raises `NoQuorumError` if there is none, unless the heads `may_be_stale`. `caller`
    replaces the caller of the connection.
    """
    heads: list[bytes] = []
    while True:
        reply = await link.ask(
            Heads(last, may_be_stale, link.caller if caller is None else caller, link.heads_in_use())
        )
        heads += reply.heads
        link.gaps.note_heads(reply)
        if not reply.last:
            return heads
        last = reply.last


async def find_missing_roots(link: ControlClient, network: NetworkId, home: NodeId) -> None:
    """Detect, without keys, which of the owner's other unrevoked devices lack their newest head or its root.

    Each is recorded in `link.gaps`, so that the user can be warned of incomplete results.
    """
    heads = newest(Head.parse(head, network) for head in await ask_heads(link, may_be_stale=True)).values()
    for one in link.gaps.missing_heads:
        if not one.revoked:
            link.gaps.note(Gap(NodeId(one.device), one.name))
    devices = {head.root_id: head.device for head in heads if head.root_id is not None and head.device != home}
    for some in batched(list(devices), LIST_MAX):
        for root in (await link.gather_blocks(some)).missing:
            reply = await link.ask(DescribeDevice(device := devices[BlockId(root)]))
            if not reply.own and not reply.revoked:
                link.gaps.note(Gap(device, reply.name))


async def read_contents(link: ControlClient, owner: Owner, lasting: CatalogPageCache | None = None) -> CurrentContents:
    """Read the owner's current catalog from the local node. `lasting` is an optional cache of catalog pages."""
    contents = await CurrentContents(link, owner, await ask_heads(link), lasting).read(link.gaps.missing_heads)
    if link.gaps.needs_quorum:
        contents.check_current()
    return contents
