"""What a target is: a way to read bytes that a disk, a peer, a person or an accident may have written."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass


@dataclass(frozen=True)
class Target:
    """`run` takes bytes and may raise a `CapsaError`, and nothing else; what it checks besides, it asserts.

    Mutations begin from `seeds`, which are genuine inputs. `make test-all` tries `rounds` mutations, and `make test` a
    small share of them.
    """

    name: str
    run: Callable[[bytes], None]
    seeds: Callable[[], list[bytes]]
    rounds: int
