"""Read the day, time or age that `newer` and `older` name."""

from __future__ import annotations

import re
from datetime import UTC, datetime, time, tzinfo
from typing import Final

from capsa.core.snapshots.moments import EXAMPLES, parse_moment
from capsa.core.text.quantities import parse_duration
from capsa.errors import UsageError

_YEAR_OR_MONTH: Final = re.compile(r"\s*([0-9]{4})(-[0-9]{1,2})?\s*")
_MINUTE: Final = 60


def parse_since(text: str, now: float, zone: tzinfo | None = None) -> float:
    """Return when the day or minute begins that a text means, or how long ago, as `7d`, that was: in Unix seconds.

    Raises `UsageError`. `zone` is the system's if None.
    """
    if found := _YEAR_OR_MONTH.fullmatch(text):
        text = f"{found[1]}{found[2] or '-01'}-01"
    if (end := parse_moment(text, now, zone)) is None:
        try:
            return now - parse_duration(text)
        except UsageError:
            raise UsageError(f"{text!r} is no date and no duration.", f"Write 7d, 48h, {EXAMPLES}.") from None
    last = datetime.fromtimestamp(end, UTC).astimezone(zone)
    if last.time() != time():
        return end - _MINUTE
    day = datetime.fromtimestamp(end - 1, UTC).astimezone(zone)
    midnight = datetime.combine(day.date(), time(), None if zone is None else zone)
    return midnight.timestamp()
