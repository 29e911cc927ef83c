"""Whole lives have batches of every size."""

from __future__ import annotations

import pytest

from capsa.core.control.commands import StoreBlocks
from capsa.core.encryption import sealed_size
from capsa.core.messages import Message
from capsa.testing.swarm.plans import draw
from capsa.testing.swarm.promises import Promises
from capsa.testing.swarm.simulation import run_files
from capsa.testing.world.members import SHAPE


@pytest.mark.full
def test_every_invariant_holds_with_batches_of_every_size(monkeypatch: pytest.MonkeyPatch) -> None:
    asked, batches = Promises.asked, set[int]()

    def counting(promises: Promises, home: str, message: Message) -> None:
        if (
            isinstance(message, StoreBlocks)
            and message.spread
            and set(message.sizes) == {sealed_size(SHAPE.chunk_size)}
        ):
            batches.add(len(message.ids))
        asked(promises, home, message)

    monkeypatch.setattr(Promises, "asked", counting)
    for seed in range(40):  # about one run in four has a batch of several blocks
        result = run_files(draw(seed))
        assert not result.invariant, result.found
        if seed >= 5 and len(batches) >= 3:
            break
    assert batches == {1, 2, 3}
