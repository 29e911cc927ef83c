"""Format times, and read days that are written in numbers.

People get local times from `show_moment` and `show_day`, which the health status abbreviates with the `tell_`
functions. `rfc3339` is for programs: JSON, logs and the names of files.
"""

from __future__ import annotations

import re
from datetime import UTC, date, datetime, tzinfo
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
"""The names of the weekdays, in English whatever the locale."""
MOMENT_WIDTH: Final = len("30 September 2026, 03:00")
"""The width of a column of times to the minute."""
SECOND_WIDTH: Final = MOMENT_WIDTH + len(":00")
"""The width of a column of times to the second."""

_EARLIEST = -62135596800
"""The earliest Unix time that `datetime` can represent: 0001-01-01."""
_LATEST = 253402300799
"""The latest Unix time that `datetime` can represent: the last second of 9999-12-31."""
_DAY: Final = re.compile(
    r"(?P<year>[0-9]{4})([-./])(?P<month>[0-9]{1,2})\2(?P<day>[0-9]{1,2})"
    r"|(?P<one>[0-9]{1,2})([-./])(?P<other>[0-9]{1,2})\6(?P<last>[0-9]{4})",
    re.ASCII,
)


def moment(unix_seconds: float) -> datetime:
    """Return a time in UTC, to the second; one outside the years 1 to 9999 becomes their first or last second."""
    return datetime.fromtimestamp(min(max(int(unix_seconds // 1), _EARLIEST), _LATEST), UTC)


def rfc3339(unix_seconds: float) -> str:
    """Format a Unix time as an RFC 3339 timestamp in UTC, to the second."""
    return moment(unix_seconds).isoformat().replace("+00:00", "Z")


def show_moment(unix_seconds: float, zone: tzinfo | None = None, *, with_seconds: bool = False) -> str:
    """Return a time for people, by default in this computer's time zone: `15 December 2026, 03:00`."""
    at, suffix = moment(unix_seconds), ""
    try:
        at = at.astimezone(zone)
    # The conversion fails near the years 1 and 9999, and on Windows for all times before 1970.
    except OverflowError, OSError, ValueError:
        suffix = " UTC"
    seconds = f":{at.second:02}" if with_seconds else ""
    return f"{at.day} {MONTHS[at.month - 1]} {at.year:04}, {at.hour:02}:{at.minute:02}{seconds}{suffix}"


def show_day(unix_seconds: float, zone: tzinfo | None = None) -> str:
    """Return the day of `show_moment`: `15 December 2026`."""
    return show_moment(unix_seconds, zone).partition(",")[0]


def show_deadline(unix_seconds: float) -> str:
    """Return the end of a retention or a validity, with its seconds unless they are zero, so that it is never early."""
    return show_moment(unix_seconds, with_seconds=moment(unix_seconds).second > 0)


def show_return_day(unix_seconds: float) -> str:
    """Return the day on which an absence ends. It is a day in UTC, because `capsa away --until` reads it so."""
    return show_day(unix_seconds, UTC)


def parse_day(text: str) -> date | None:
    """Return a day such as `2036-01-31`, `31.1.2036` or `1/31/2036`; None if the text has another form.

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


def tell_time(now: datetime, then: datetime) -> str:
    """Format a time for people: only the time of day if it is today, and otherwise with the date."""
    day, _, time = (shown := show_moment(then.timestamp())).partition(", ")
    return time if day == show_day(now.timestamp()) else shown


def tell_since(now: datetime, then: datetime) -> str:
    """Format a past time briefly: the time of day if it is today, then "yesterday", a weekday, or a date."""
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
