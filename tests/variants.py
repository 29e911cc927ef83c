"""How much of a search is made: a little in `make test` and `make gate`, and all in `make test-all` or `make long`."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

import pytest

_SHARE = 4
_left_out: set[str] = set()


def leave_out(expression: str) -> None:
    """Note which marks this run has no use for, by what was given as `-m`."""
    _left_out.update(mark for mark in ("full", "long") if f"not {mark}" in expression)


def few(variants: Iterable[Any] | Mapping[str, Any], count: int = 1, *, rest: str = "full") -> list[Any]:
    """Variants of a test, by name where they have one: the first `count` as they are, and all others marked `rest`.

    Those are not even made where nothing would run them: thousands take seconds. So `make gate` and `make safety` run
    only the first `count` variants of a test that is marked `safety`.
    """
    named = variants.items() if isinstance(variants, Mapping) else ((None, variant) for variant in variants)
    return [
        pytest.param(variant, id=name, marks=getattr(pytest.mark, rest) if place >= count else ())
        for place, (name, variant) in enumerate(named)
        if place < count or rest not in _left_out
    ]


def some(count: int) -> int:
    """Return how many examples to try: all `count`, or a quarter of them in `make test` and `make gate`."""
    return count // _SHARE if "full" in _left_out else count


def one_in(count: int) -> int:
    """Return the interval between tried steps: `count`, or four times as many in `make test` and `make gate`."""
    return count * _SHARE if "full" in _left_out else count
