"""Assertion helpers for the self-test, which runs without pytest."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def raises(*kinds: type[OSError], number: int | None = None) -> Iterator[None]:
    """Expect an error of one of these kinds, and with this `errno` if one is given."""
    try:
        yield
    except kinds as error:
        if number not in (None, error.errno):
            raise
    else:
        raise AssertionError(f"{kinds[0].__name__} was not raised")


@contextmanager
def closing(descriptor: int) -> Iterator[int]:
    try:
        yield descriptor
    finally:
        os.close(descriptor)
