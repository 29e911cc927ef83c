"""Make new file versions durable: store their blocks, copy them to a holder, and claim them.

Each step takes the same number of requests for the versions of a whole group commit as for one version.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from typing import Final

from msgspec.structs import replace

from capsa.client.claim.signer import Block, OpenClaim, store_small_blocks
from capsa.client.commit.changes import Change, NewVersion
from capsa.client.commit.holders import stage_on_target
from capsa.client.commit.writer import Catalog
from capsa.core.batches import batched
from capsa.core.claims import PART_BLOCKS_MAX
from capsa.core.ids import BlockId
from capsa.errors import CapsaError
from capsa.runtime import flat_task_group, in_parallel

_MESSAGE_SIZE: Final = 1792 * 1024
"""The bytes of the blocks in one message. Larger messages would take long to be forwarded."""
_MESSAGES_AT_ONCE: Final = 3


class UnclaimedVersions:
    """The new file versions of a group commit whose blocks are not claimed yet.

    Call either `claim_with_pages`, or `store`, `stage` and `claim` in this order.

    A request to store blocks names only one claim id, and the nodes keep the blocks under that id until they are
    claimed. The blocks of all versions are therefore sent under the id of one version, which is called the carrier.
    The carrier's claim must be signed first, or the nodes would keep the other versions' blocks under its id as well.
    """

    def __init__(self, catalog: Catalog, changes: Sequence[Change]) -> None:
        self._recorder = catalog.recorder
        self._link = catalog.recorder.link
        self._signer = catalog.recorder.signer
        self._journal = catalog.journal
        self.changes = [change for change in changes if change.arrival and change.arrival.claim.unsigned]
        arrivals = (change.arrival for change in self.changes if change.arrival)
        self.arrivals = sorted(arrivals, key=lambda one: not _is_in_memory(one))
        """The versions, beginning with those that can be a carrier."""
        self._carriers: list[NewVersion] = []

    @property
    def has_uploads(self) -> bool:
        return any(one.is_upload for one in self.arrivals)

    async def claim_with_pages(self, pages: Sequence[Block], claims: Sequence[OpenClaim]) -> bool:
        """Store and claim the versions together with a commit's catalog pages, which want the same number of copies.

        Returns false, without claiming anything, if an upload needs a holder and no other node accepts it.
        """
        if not self._unstaged() and await self._claim_in_one_request(pages, claims):
            return True
        await self.store(pages)
        if not await self._stage_together():
            return False
        await self.claim(claims)
        return True

    async def _claim_in_one_request(self, pages: Sequence[Block], claims: Sequence[OpenClaim]) -> bool:
        """Send the blocks in the request that commits their claims, and return whether that was possible."""
        if not all(map(_is_in_memory, self.arrivals)):
            return False
        await self._note_open([one for one in self.arrivals if not one.is_open])
        self._carriers = self.arrivals[:1]
        unsent = [*(block for one in self.arrivals for block in one.unsent), *pages]
        new = await self._signer.commit_with_blocks([*(one.claim for one in self.arrivals), *claims], unsent)
        _count_new_bytes(self.arrivals, new or set())
        return new is not None

    async def store(self, pages: Sequence[Block] = ()) -> None:
        """Record the versions as unfinished puts, and send their unsent blocks to the nodes.

        `pages` are further blocks to store in the same step, such as a commit's catalog pages.
        """
        self._carriers = []
        async with flat_task_group() as group:
            group.create_task(self._note_open([one for one in self.arrivals if not one.is_open]))
            for copies in sorted({one.entry.copies for one in self.arrivals}):
                first, *others = [one for one in self.arrivals if one.entry.copies == copies]
                if _is_in_memory(first):
                    self._carriers.append(first)
                    group.create_task(self._store([first, *others], pages))
                else:
                    group.create_task(self._store([first], pages))
                    for one in others:
                        group.create_task(self._store([one], ()))

    async def _note_open(self, arrivals: Sequence[NewVersion]) -> None:
        for one in arrivals:
            one.is_open = True
        if arrivals:
            await self._journal.note_open([one.entry.claim for one in arrivals])

    async def _store(self, arrivals: Sequence[NewVersion], pages: Sequence[Block]) -> None:
        first = arrivals[0].entry
        unsent = {block.id: block for one in arrivals for block in one.unsent}

        async def send(blocks: Sequence[Block]) -> set[BlockId]:
            return await store_small_blocks(self._link, first.claim, first.copies, blocks)

        messages = list(batched([*unsent.values(), *pages], size_max=_MESSAGE_SIZE, size=lambda one: len(one.data)))
        new = set[BlockId]().union(*await in_parallel(send, messages, min(len(messages), _MESSAGES_AT_ONCE)))
        _count_new_bytes(arrivals, new)

    def _unstaged(self) -> list[NewVersion]:
        """Return the uploads that are refused without a holder, and are not known to have one."""
        promised = (change.arrival for change in self.changes if change.is_promised)
        return [one for one in promised if one and one.is_upload and not one.is_staged]

    async def _stage_together(self) -> bool:
        """Copy the uploads that need a holder to one, and return whether all of them were accepted."""
        if not (uploads := self._unstaged()):
            return True
        blocks = [block for one in uploads for block in one.claim.unsigned]
        copies = max(one.entry.copies for one in uploads)
        if not await self._signer.stage([OpenClaim(self.arrivals[0].entry.claim, copies, 0, blocks)]):
            return False
        for one in uploads:
            one.is_staged = True
        return True

    async def stage(self) -> None:
        """Copy the uploads that need a holder to another node or to a target, or raise `NoHolderError`."""
        if not await self._stage_together():
            for one in self._unstaged():
                await stage_on_target(self._link, one.entry.key, one.claim)
                one.is_staged = True

    async def withdraw(self) -> None:
        """Have the nodes delete the unclaimed blocks that `store` has sent for several versions together.

        Otherwise, the blocks of a version that is refused later would stay under the id of a version that is accepted.
        """
        if len(self.arrivals) < 2 or not self.has_uploads:
            return
        await self._signer.give_up([one.entry.claim for one in self._carriers])
        for one in self._carriers:
            # A released claim id cannot be used again.
            one.entry = replace(one.entry, claim=self._recorder.new_claim())
            one.claim = OpenClaim(one.entry.claim, one.claim.copies, one.claim.retain_until, one.claim.unsigned)
            one.is_open = False
        for one in self.arrivals:
            one.is_staged = one.is_staged and not one.unsent

    async def claim(self, pages: Sequence[OpenClaim] = ()) -> None:
        """Sign the versions' claims, and collect the holders' receipts. `pages` are further claims to sign."""
        await self._signer.commit_all([*(one.claim for one in self.arrivals), *pages])


def _count_new_bytes(versions: Sequence[NewVersion], new: Container[BlockId]) -> None:
    for one in versions:
        # The new bytes of a packed version were counted when it was packed.
        if not one.entry.packing:
            one.new_bytes += sum({block.id: len(block.data) for block in one.unsent if block.id in new}.values())


def _is_in_memory(version: NewVersion) -> bool:
    """Whether all blocks of a version are in memory, so that it can be sent again under another claim id."""
    unsent = {block.id for block in version.unsent}
    return not version.claim.parts and all(block in unsent for block, _ in version.claim.unsigned)


async def send_ahead(catalog: Catalog, change: Change) -> None:
    """Send an upload to the nodes before it joins a group commit, so that it does not delay the other writes.

    Raises `NoHolderError` if it needs a holder and gets none. After any error, its blocks are freed.
    """
    arrival, signer = change.arrival, catalog.recorder.signer
    assert arrival is not None
    versions = UnclaimedVersions(catalog, [change])
    try:
        await versions.store()
        arrival.unsent = ()
        await versions.stage()
        if arrival.entry.packing and not arrival.is_staged:
            # The upload needs no holder, but its packs may still be on their way to the other nodes.
            await signer.stage([arrival.claim])
            arrival.is_staged = True
        if len(arrival.claim.unsigned) >= PART_BLOCKS_MAX:
            await versions.claim()
    except CapsaError:
        await signer.give_up([arrival.entry.claim])
        raise
