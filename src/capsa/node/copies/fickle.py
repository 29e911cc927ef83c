"""Handle nodes that give up blocks for which they gave receipts: sent again, they would only be given up once more."""

from __future__ import annotations

import asyncio
from collections.abc import Container, Iterable, Iterator
from contextlib import contextmanager
from typing import Final

from capsa.core.ids import NodeId
from capsa.node.blocks.answers import Answers

_SECONDS: Final = 24 * 3600.0


class FickleHolders:
    """Nodes that get nothing of a claim part for a day, because they gave up blocks of it."""

    def __init__(self) -> None:
        self._collecting: dict[bytes, Answers] = {}
        self._until: dict[bytes, dict[NodeId, float]] = {}

    @contextmanager
    def collecting(self, digest: bytes, answers: Answers) -> Iterator[None]:
        """Have `discount` correct the receipts for a part while they are collected, and not noted yet."""
        self._collecting[digest] = answers
        try:
            yield
        finally:
            self._collecting.pop(digest, None)

    def discount(self, node: NodeId, digest: bytes, indexes: Iterable[int]) -> bool:
        """Take back a node's receipts for these blocks of a part; false if none are being collected."""
        if (answers := self._collecting.get(digest)) is None:
            return False
        answers.forget(node, indexes)
        return True

    def add(self, node: NodeId, digest: bytes) -> None:
        """Let a node have nothing of a part for a day."""
        self._until.setdefault(digest, {})[node] = asyncio.get_running_loop().time() + _SECONDS

    def of(self, digest: bytes) -> set[NodeId]:
        """Return the nodes that get nothing of a part now."""
        now = asyncio.get_running_loop().time()
        return {node for node, until in self._until.get(digest, {}).items() if until > now}

    def forget(self, digest: bytes) -> None:
        """Let all nodes have blocks of a part again: other copies were lost."""
        self._until.pop(digest, None)

    def forget_others(self, digests: Container[bytes]) -> None:
        """Forget all parts but these."""
        self._until = {digest: nodes for digest, nodes in self._until.items() if digest in digests}
