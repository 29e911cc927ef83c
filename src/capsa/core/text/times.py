"""Parse and format times: RFC 3339, in UTC."""

from __future__ import annotations

import re
from datetime import UTC, date, datetime
from typing import Final

from capsa.errors import UsageError

MONTHS: Final = (
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
)
WEEKDAYS: Final = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
"""In English, whatever the locale."""

_EARLIEST = -62135596800
"""0001-01-01."""
_LATEST = 253402300799
"""9999-12-31, to the last second."""
_DATED: Final = re.compile(r"[0-9]{4}-|[0-9]{1,4}([-./])[0-9]{1,2}\1", re.ASCII)
_DAY: Final = re.compile(
    r"(?P<year>[0-9]{4})([-./])(?P<month>[0-9]{1,2})\2(?P<day>[0-9]{1,2})"
    r"|(?P<one>[0-9]{1,2})([-./])(?P<other>[0-9]{1,2})\6(?P<last>[0-9]{4})",
    re.ASCII,
)


def moment(unix_seconds: float) -> datetime:
    """Return a time in UTC, to the second; one outside the years 1 to 9999 becomes their first or last second."""
    return datetime.fromtimestamp(min(max(int(unix_seconds // 1), _EARLIEST), _LATEST), UTC)


def rfc3339(unix_seconds: float) -> str:
    """Return the `moment` of a time as RFC 3339 writes it."""
    return moment(unix_seconds).isoformat().replace("+00:00", "Z")


def looks_like_time(text: str) -> bool:
    """Whether this text is meant as a day or a time, rather than as a duration."""
    return _DATED.match(text.strip()) is not None


def parse_time(text: str) -> int:
    """Return the Unix seconds of a time as RFC 3339 has it, or of the beginning of a day in UTC; `UsageError`.

    Days may be written as `2036-01-31` or, if that has only one meaning, as `31.1.2036` or `1/31/2036`.
    """
    text = text.strip()
    try:
        if (day := parse_day(text)) is not None:
            return int(datetime(day.year, day.month, day.day, tzinfo=UTC).timestamp())
        parsed = datetime.fromisoformat(text)
        if parsed.tzinfo is not None:
            return int(parsed.timestamp())
    except (ValueError, OverflowError):
        raise UsageError(f"{text!r} is not a time.", "Write times like 2036-01-31 or 2036-01-31T18:00:00Z.") from None
    raise UsageError(f"{text!r} has no time zone.", "Add Z for UTC, or an offset such as +01:00.")


def parse_day(text: str) -> date | None:
    """Return the day that is written in numbers, as `parse_time` reads it; None if the text is no such thing.

    Raises `UsageError` if it may mean two days, `ValueError` if there is no such day.
    """
    found = _DAY.fullmatch(text)
    if found is None:
        return None
    if found["year"]:
        return date(int(found["year"]), int(found["month"]), int(found["day"]))
    year, one, other = int(found["last"]), int(found["one"]), int(found["other"])
    if one <= 12 and other <= 12 and one != other:
        meanings = f"{year:04}-{other:02}-{one:02} or {year:04}-{one:02}-{other:02}"
        raise UsageError(f"{text!r} may mean {meanings}.", "Write the one that you mean.")
    return date(year, other, one) if one > 12 else date(year, one, other)


def tell_since(now: datetime, then: datetime) -> str:
    """Say since when something is so."""
    then = then.astimezone(now.tzinfo)
    days = (now.date() - then.date()).days
    if days <= 0:
        return f"{then:%H:%M}"
    if days < 7:
        return "yesterday" if days == 1 else WEEKDAYS[then.weekday()]
    return tell_date(then, now)


def tell_date(day: datetime, now: datetime) -> str:
    """Return a day, with its year unless that is the present one."""
    return f"{day.day} {MONTHS[day.month - 1]}{'' if day.year == now.year else f' {day.year}'}"
