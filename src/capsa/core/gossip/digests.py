"""All that a node keeps of its network, in order, with sums by which two nodes find out where they differ."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Final

from blake3 import blake3

from capsa.core.catalog.heads import Head
from capsa.core.gossip.values import Record
from capsa.core.members.statement_set import Kept
from capsa.core.messages import LIST_MAX

SUMMED: Final = 32
"""Shards that are summed up for a comparison."""
SUM_SIZE: Final = 16
_SHARDS_MAX: Final = 65536


def within(name: bytes, shard: int, shards: int) -> bool:
    """Whether a thing of this name belongs to a shard: its first two bytes leave `shard` when divided by `shards`."""
    return int.from_bytes(name[:2], "big") % shards == shard


class GossipList:
    """A list for each kind, sorted by name; `names` are of statements and other values, the declined ones too."""

    def __init__(
        self,
        said: Sequence[tuple[bytes, Kept]],
        names: Sequence[bytes],
        records: Sequence[Record],
        heads: Sequence[Head],
    ) -> None:
        self.said = said
        self.names = names
        self.records = records
        self.heads = heads

    @cached_property
    def shards(self) -> int:
        """Into how many shards this must be divided so that the names of each fit into a message."""
        by_kind = (self.names, [record.node for record in self.records], [head.digest for head in self.heads])
        counts = [Counter(int.from_bytes(name[:2], "big") for name in names) for names in by_kind]
        shards = 1
        while shards < _SHARDS_MAX and any(_most(each, shards) > LIST_MAX for each in counts):
            shards *= 2
        return shards

    @cached_property
    def sums(self) -> bytes:
        """`SUMMED` hashes, one for each shard of that many: equal where two nodes keep the same."""
        parts = [bytearray() for _ in range(SUMMED)]
        for name in self._summed():
            parts[int.from_bytes(name[:2], "big") % SUMMED] += name
        return b"".join(blake3(part).digest(SUM_SIZE) for part in parts)

    def differing(self, sums: bytes) -> list[int]:
        """Return the shards, of `SUMMED`, in which a node with these sums keeps something else."""
        starts = range(0, len(self.sums), SUM_SIZE)
        return [at // SUM_SIZE for at in starts if self.sums[at : at + SUM_SIZE] != sums[at : at + SUM_SIZE]]

    def _summed(self) -> Iterable[bytes]:
        yield from (digest for digest, _ in self.said)
        yield from (record.node + record.values.incarnation.to_bytes(8, "big") for record in self.records)
        yield from (head.digest for head in self.heads)


def _most(counts: Counter[int], shards: int) -> int:
    together: Counter[int] = Counter()
    for start, count in counts.items():
        together[start % shards] += count
    return max(together.values(), default=0)
