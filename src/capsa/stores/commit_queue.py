"""Requests that wait for the next group commit."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Sequence
from typing import Final

from capsa.errors import CapsaError
from capsa.stores.commit import AbandonBlocks, DropBlocks, Request

_BATCH_SIZE: Final = 32 * 1024 * 1024


class QueuedRequest:
    """A request and the caller who waits for it."""

    def __init__(self, request: Request, done: asyncio.Future[None]) -> None:
        self.request = request
        self.done = done

    def finish(self, outcome: CapsaError | None) -> None:
        if self.done.done():
            return
        if outcome is None:
            self.done.set_result(None)
        else:
            self.done.set_exception(outcome)
            self.done.exception()  # marks it as retrieved, also if the caller was cancelled


def take_batch(queue: deque[QueuedRequest]) -> list[QueuedRequest]:
    """Take from a queue what is committed together next: at least one request, and a batch's size at most."""
    batch = [queue.popleft()]
    size = batch[0].request.size
    while queue and _joins(batch, queue[0]) and size + queue[0].request.size <= _BATCH_SIZE:
        batch.append(queue.popleft())
        size += batch[-1].request.size
    return batch


def _joins(batch: Sequence[QueuedRequest], candidate: QueuedRequest) -> bool:
    """What is dropped is judged by what is committed, so it never shares a batch."""
    alone = (DropBlocks, AbandonBlocks)
    return not isinstance(batch[0].request, alone) and not isinstance(candidate.request, alone)
