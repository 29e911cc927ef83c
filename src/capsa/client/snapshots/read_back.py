"""Read back the data of a snapshot that stays, before keep rules forget the snapshots that it replaces.

Without copies at members, nothing may have read that data since it was written. If it has rotted, the older snapshots
have the last intact versions. Only the blocks that an older snapshot lacks are read: damage to a shared block affects
both snapshots alike. The cost is therefore that of the changes between them, and not that of the folder.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence

from capsa.client.copies.replication import ask_replication
from capsa.client.files.blocks import block_ids
from capsa.client.link import ControlClient
from capsa.client.listings.pages import ListingPages
from capsa.client.listings.snapshots import StoredSnapshot
from capsa.core.catalog.entries import VersionEntry
from capsa.core.copies.holder_status import indexes_of
from capsa.core.files.caps import Cap
from capsa.core.ids import BlockId
from capsa.errors import CapsaError, LostConnectionError
from capsa.suppression import log_suppressed


class ReadBack:
    """Reads back a newer snapshot's data, to check that older snapshots can be forgotten. No block is read twice."""

    def __init__(self, link: ControlClient) -> None:
        self._link = link
        self._is_readable: dict[BlockId, bool] = {}

    async def find_irreplaceable(self, older: Sequence[StoredSnapshot], newer: StoredSnapshot) -> list[StoredSnapshot]:
        """Return the older snapshots to keep because `newer` has an unreadable block that they do not use."""
        pages = await ListingPages.read(self._link, [one.record.listing for one in (*older, newer)])
        # Sets of snapshots are bit masks, as in `ListingPages`.
        newer_bit, all_older = 1 << len(older), (1 << len(older)) - 1
        unchanged = {page for page, users in pages.users.items() if users == newer_bit | all_older}
        shown = defaultdict[str, defaultdict[Cap, int]](lambda: defaultdict(int))
        candidates: dict[tuple[str, Cap], VersionEntry] = {}
        async for version, users in pages.versions(skipping=unchanged):
            if not version.is_folder_metadata:
                shown[version.key][version.cap] |= users & all_older
                if users & newer_bit:
                    candidates[version.key, version.cap] = version
        if pages.unreadable & newer_bit:
            return list(older)
        changed = [one for one in candidates.values() if shown[one.key][one.cap] != all_older]
        replication, needed = await ask_replication(self._link, (one.claim for one in changed)), 0
        for version in changed:
            # Versions with copies on other nodes are not read, because audits check those copies.
            if not replication[version.claim].remote and needed != all_older:
                needed |= await self._find_unaffected(version, shown[version.key], all_older & ~needed)
        return [older[place] for place in indexes_of(needed)]

    async def _find_unaffected(self, version: VersionEntry, shown: Mapping[Cap, int], asked: int) -> int:
        """Read a version's blocks, and return the snapshots in `asked` that do not use one of its unreadable blocks.

        Sets of snapshots are bit masks. `shown` maps each version of the same path to the snapshots that contain it.
        """
        asked &= ~shown[version.cap]
        if not asked:
            return 0
        users, unaffected = defaultdict[BlockId, int](int), 0
        for cap, snapshots in shown.items():
            if snapshots & asked and version.blocks > 1:
                older_blocks, _ = await self._list_blocks(cap)
                for block in older_blocks:
                    users[block] |= snapshots
        blocks, is_complete = await self._list_blocks(version)
        if not is_complete and (not blocks or await self._can_read(blocks[-1])):
            # No lost page explains why the listing ended, so any of the unlisted blocks may be damaged.
            return asked
        for block in blocks:
            if (lacking := asked & ~users[block] & ~unaffected) and not await self._can_read(block):
                unaffected |= lacking
        return unaffected

    async def _list_blocks(self, file: Cap | VersionEntry) -> tuple[list[BlockId], bool]:
        """Return the blocks of a file, and whether the list is complete.

        A page of the file's tree that cannot be read comes last, and hides the rest.
        """
        blocks: list[BlockId] = []
        try:
            async for block in block_ids(self._link, file):
                blocks.append(block)
        except LostConnectionError:
            raise
        except CapsaError as error:
            log_suppressed(error, reason="The blocks that could not be listed do not count as intact.")
            return blocks, False
        return blocks, True

    async def _can_read(self, block: BlockId) -> bool:
        """Whether the node can fetch a block intact. The node records the damage that it meets on the way."""
        if block not in self._is_readable:
            try:
                await self._link.fetch(block)
            except LostConnectionError:
                raise
            except CapsaError as error:
                log_suppressed(error, reason="The older snapshots that do not use this block are kept.")
                # A block that is only on an unplugged disk counts as unreadable too.
                self._is_readable[block] = False
            else:
                self._is_readable[block] = True
        return self._is_readable[block]
