"""Snapshots for tests: what rules and names look at."""

from __future__ import annotations

from datetime import datetime
from zoneinfo import ZoneInfo

from msgspec import Struct

BERLIN = ZoneInfo("Europe/Berlin")


class Snapshot(Struct, frozen=True):
    created: float
    name: str = ""
    prefix: str = ""
    device: bytes = b"laptop"
    number: int = 0
    id: str = ""
    displaces: bool = True


def berlin(text: str, fold: int = 0) -> float:
    """Return the Unix seconds of a time in Berlin."""
    return datetime.fromisoformat(text).replace(tzinfo=BERLIN, fold=fold).timestamp()
