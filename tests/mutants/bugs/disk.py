"""Bugs in what lies on the disk: segments, their index, and `state.db`."""

from __future__ import annotations

from typing import Final

from capsa.testing.swarm.plans import FaultKind
from capsa.testing.swarm.violations import Invariant
from tests.mutants.mutant import GONE, Edit, Mutant, mutant
from tests.mutants.needs import any_of

DISK: Final[tuple[Mutant, ...]] = (
    mutant(
        "a batch of records is not synced",
        {Invariant.COPIES_EXIST},
        Edit(
            "stores/log.py",
            """
        if buffers or surplus:
            segment.file.sync()
""",
            "\n",
        ),
    ),
    mutant(
        "the folder of a new segment is not synced",
        {Invariant.COPIES_EXIST},
        Edit(
            "stores/log.py",
            """
        self._disk.sync_folder(self._folder)
        return segment
""",
            """
        return segment
""",
        ),
    ),
    mutant(
        "an index that is made anew knows no releases",
        {Invariant.INDEX_REBUILT},
        Edit(
            "stores/recovery/tails.py",
            """
                case ((RecordKind.DISCARD | RecordKind.BIN), _) if self.late:
""",
            """
                case RecordKind.RELEASE, _:
                    pass
                case ((RecordKind.DISCARD | RecordKind.BIN), _) if self.late:
""",
        ),
    ),
    mutant(
        "a claim keeps the first of its blocks alone",
        GONE,
        Edit(
            "stores/tables/claims.py",
            """
        cover = [numbers[block] * PART_ITEMS_MAX + at for at, item in enumerate(part.items) for block in item.ids]
""",
            """
        cover = [numbers[item.ids[0]] * PART_ITEMS_MAX + at for at, item in enumerate(part.items)]
""",
        ),
    ),
    mutant(
        "a release ends all claims of its owner",
        GONE,
        Edit(
            "stores/tables/claims.py",
            """
UPDATE items SET released = 1 WHERE owner = ?2 AND released = 0 AND claim IN (SELECT value FROM carray(?1))
""",
            """
UPDATE items SET released = 1 WHERE owner = ?2 AND released = 0 AND ?1 IS NOT 0
""",
        ),
    ),
    mutant(
        "what is damaged is never noticed",
        {Invariant.REPLICATED, Invariant.READS_BACK, Invariant.RIGHT_BYTES},
        Edit(
            "stores/scrub.py",
            """
            payload = read if _is_whole(read, one) else reader.verified(one.place, one.id)
""",
            """
            payload = read
""",
        ),
        Edit(
            "stores/wrappers/verify.py",
            """
        data = await self._inner.get(block)
        check([(block, data)])
        return data
""",
            """
        return await self._inner.get(block)
""",
        ),
        needs=any_of(FaultKind.ROT),
    ),
    mutant(
        "a sync that failed is tried again",
        {Invariant.COPIES_EXIST},
        Edit(
            "stores/log.py",
            """
        if buffers or surplus:
            segment.file.sync()
""",
            """
        if buffers or surplus:
            with suppress(OSError):
                segment.file.sync()
            segment.file.sync()
""",
        ),
        needs=any_of(FaultKind.SYNC_FAILS),
    ),
)
