"""Observe which memory is freed by reference counting alone, since a node runs Python's cycle collector only rarely."""

from __future__ import annotations

import gc
import tracemalloc
from contextlib import contextmanager


@contextmanager
def without_cycle_collector():
    gc.disable()
    try:
        yield
    finally:
        gc.enable()


@contextmanager
def tracing_buffers():
    """Provide a function that returns the bytes of the large objects that were created within the context and live."""
    with without_cycle_collector():
        tracemalloc.start()
        try:
            yield lambda: sum(trace.size for trace in tracemalloc.take_snapshot().traces if trace.size >= 60_000)
        finally:
            tracemalloc.stop()
