"""Parse the days and times that people write.

`parse_period` reads the value of every option that takes a time. The other parsers choose one end of its result.
"""

from __future__ import annotations

import math
import re
import unicodedata
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from typing import Final

from msgspec import Struct

from capsa.core.text.quantities import parse_duration
from capsa.core.text.times import MONTHS, WEEKDAYS, parse_day
from capsa.errors import UsageError

EXAMPLES: Final = "2026-12-15, '15 Dec 2026 03:00', yesterday or '3 days ago'"

_LENGTH_MAX: Final = 80
_DASHES: Final = re.compile("[\u2010-\u2015\u2212]")
_FILLING: Final = re.compile(r"[,.](?=\s|$)|\b(?:at|on|of|the)\s")
"""Matches the punctuation and filler words in a date, such as "of" and "the", which are ignored."""
_ZONE: Final = "z|utc|gmt|[+-][0-9]{2}(?::?[0-5][0-9]){0,2}"
_ISO_DAY: Final = "[0-9]{4}(?:-[0-9]{2}-[0-9]{2}|[0-9]{4}|-w[0-9]{2}(?:-[0-9])?|w[0-9]{2,3})"
_TIMESTAMP: Final = re.compile(
    rf"(?P<day>{_ISO_DAY})[^0-9+](?P<hour>[0-9]{{2}})"
    r"(?:(?P<mark>[-:._]?)(?P<minute>[0-9]{2})(?:(?P=mark)(?P<second>[0-9]{2})(?:[.,][0-9]+)?)?)?"
    rf" ?(?P<zone>{_ZONE})?"
)
"""A time of ISO 8601, also with the separators that the names of backup folders have, as in `2024-03-01_22-08-41`."""
_TIME: Final = re.compile(
    r"(?:(?<!\S)|(?<=[0-9])t)(?=[0-9]{1,2}(?::| ?[ap]\.?m\b))"
    r"(?P<hour>[0-9]{1,2})(?::(?P<minute>[0-9]{2})(?::(?P<second>[0-9]{2})(?:[.,][0-9]+)?)?)?"
    rf"(?: ?(?P<half>[ap])\.?m\b)?(?: ?(?P<zone>{_ZONE}))?(?!\S)"
)
_AGO: Final = re.compile(r"([0-9]{1,5}) ?(d|days?|w|weeks?|mo|months?|y|yrs?|years?) ago")
_SHORT_YEAR: Final = re.compile(r"[0-9]{1,2}([-./])[0-9]{1,2}\1[0-9]{2}")
_ORDINAL: Final = re.compile(r"([0-9])(?:st|nd|rd|th)\b")
_YEAR: Final = re.compile("(?:19|20|21)[0-9]{2}")
_FOUR_DIGITS: Final = re.compile("[0-9]{4}")
_MINUTE: Final = 60
_RETENTION_STEPS: Final = 100
"""A repeated put extends a retention only if that adds more than the duration divided by this number."""


class Period(Struct, frozen=True):
    """The second, minute, day, week, month or year that a text names.

    A local time that comes twice, because the clocks were put back, lasts from its first start to its second end.
    One that the clocks skipped starts and ends at the moment at which they did.
    """

    start: float
    """The Unix time at which the period begins."""
    end: float
    """The first Unix time that is no longer in the period."""
    precision_s: int = 0
    """1 if the text names a second, 60 if it names a minute, and 0 if it has no time of day."""
    days: int = 1
    """The number of calendar days that the period touches."""
    has_year: bool = False
    """Whether the text names its year, so that its meaning does not depend on today's date."""

    def is_time_of(self, unix_seconds: float) -> bool:
        """Whether a Unix time falls within the minute or second that the user has named.

        If the clocks were put back, both occurrences of that local time count, but not the time between them.
        """
        last = self.end - self.precision_s
        starts = (min(self.start, last), last) if self.start < self.end else ()
        return any(start <= unix_seconds < start + self.precision_s for start in starts)


def parse_period(text: str, now: float, zone: tzinfo | None = None) -> Period | None:
    """Return the period that a text names; None if it is no date or time.

    Times without a zone are those of `zone`, the system's if None. Without a year or a day, the most recent one is
    meant. Raises `UsageError` if the text has two meanings, or if there is no such day or time.
    """
    plain = _DASHES.sub("-", unicodedata.normalize("NFKC", text[: _LENGTH_MAX + 1])).strip()
    if len(plain) > _LENGTH_MAX or not plain.isascii():
        return None
    try:
        return _parse(plain, now, zone)
    except ValueError, OverflowError, OSError:
        raise UsageError(f"There is no such day or time as {text!r}.", f"Write it like {EXAMPLES}.") from None


def parse_moment(text: str, now: float, zone: tzinfo | None = None) -> float | None:
    """Parse a date or time, and return the Unix time at which it ends: for `yesterday`, the midnight after it.

    Returns None if the text is no date or time.
    """
    period = parse_period(text, now, zone)
    return None if period is None else period.end


def parse_since(text: str, now: float, zone: tzinfo | None = None) -> float:
    """Return the Unix time at which a named period begins, or that of an age such as `7d`; raises `UsageError`."""
    if period := parse_period(f"{text.strip()}-01" if _FOUR_DIGITS.fullmatch(text.strip()) else text, now, zone):
        return period.start
    try:
        return now - parse_duration(text)
    except UsageError:
        raise UsageError(f"{text!r} is neither a date nor a duration.", f"Write 7d, 48h, {EXAMPLES}.") from None


def parse_instant(text: str, now: float, zone: tzinfo | None = None) -> float:
    """Return the Unix time at which a named day, minute or second begins; raises `UsageError` for any other text."""
    period = parse_period(text, now, zone)
    if period is None or period.days > 1:
        raise UsageError(f"{text!r} is not a day or a time.", "Write it like 2024-03-01 or '2024-03-01 22:08:41'.")
    if period.start == period.end:
        raise UsageError(f"The clocks of this time zone skipped {text!r}.", "Add UTC, or an offset such as +01:00.")
    return period.start


def parse_retention(text: str, now: float, zone: tzinfo | None = None) -> tuple[int, int]:
    """Parse how long a file is protected from removal. Return the end as a Unix time, and a tolerance in seconds.

    The text is a duration, or a future day or time with its year; otherwise `UsageError` is raised. A day alone begins
    in UTC. The protection may end earlier by the tolerance, which is a hundredth of a duration, so that a daily put
    need not extend it every day.
    """
    if _YEAR.fullmatch(text.strip()):
        raise UsageError(f"{text!r} is a year, not a date.", f"Write {text.strip()}-12-31, or a duration such as 10y.")
    # A plain number is never read as a date, because it may be meant as seconds.
    period = None if text.strip().isdecimal() else parse_period(text, now, UTC)
    if period and period.has_year and period.days == 1:
        until, slack = int(parse_instant(text, now, zone if period.precision_s else UTC)), 0
    elif period or not text.strip()[:1].isdecimal() or re.search(r"[-/:]|\s[0-9]{4}\s*$", text):
        raise UsageError(
            f"{text!r} is neither a duration nor a date with day, month and year.",
            "Write it like 3w, 10y or 2036-12-31.",
        )
    else:
        duration = parse_duration(text)
        until, slack = math.ceil(now) + duration, duration // _RETENTION_STEPS
    if until <= now:
        raise UsageError(f"{text} is in the past.", "Give a future date such as 2036-01-31, or a duration such as 10y.")
    return until, slack


def parse_time_of_day(text: str) -> int:
    """Return the minutes after midnight of a local time such as `03:00` or `3 pm`; raises `UsageError`."""
    found = _TIME.fullmatch(" ".join(text.lower().split()).removesuffix("."))
    if found and not found["zone"] and not int(found["second"] or 0):
        with suppress(ValueError):
            at = _clock(found)
            return at.hour * 60 + at.minute
    raise UsageError(f"{text!r} is not a time of day.", "Write it in local time, like 03:00 or 22:30.")


def _parse(plain: str, now: float, zone: tzinfo | None) -> Period | None:
    text = " ".join(_FILLING.sub(" ", re.sub(r"^an?\b", "1", plain.lower())).split())
    if text.endswith(" ago") and not _AGO.fullmatch(text) and not _TIME.search(text):
        then = now - parse_duration(re.sub(r"(?i)^an?\b", "1", plain)[:-4])
        return Period(then, then + 1, _MINUTE)
    if found := _TIME.search(text := _with_colons(text, plain)):
        rest = " ".join(f"{text[: found.start()]} {text[found.end() :]}".split())
        return _period_of_time(found, rest, now, _zone(found["zone"]) if found["zone"] else zone)
    if text.endswith((" utc", " gmt")):
        text, zone = text[:-4], UTC
    if (days := _days(text, local_time(now, zone).date())) is None:
        return None
    first, last = days
    start, end = _start_of(first, time(), zone), _end_of(last, time(23, 59, 59), zone)
    return Period(start, end, days=(last - first).days + 1, has_year=_has_year(text))


def _with_colons(text: str, typed: str) -> str:
    """Return a `_TIMESTAMP` in the form `DAY HH:MM[:SS][ZONE]`, and any other text as it is."""
    if (found := _TIMESTAMP.fullmatch(text)) is None:
        return text
    clock = ":".join(filter(None, (found["hour"], found["minute"] or "00", found["second"])))
    usual = f"{found['day']} {clock}{found['zone'] or ''}"
    if found["mark"] in ("-", ".") and not found["second"]:
        other = "a time zone" if found["mark"] == "-" else "a fraction of an hour"
        raise UsageError(
            f"In {typed!r}, {found['mark']}{found['minute']} may mean minutes or {other}.",
            f"Write the time with a colon, like {usual.upper()!r}.",
        )
    return usual


def _period_of_time(found: re.Match[str], day_text: str, now: float, zone: tzinfo | None) -> Period | None:
    """Return the minute or second of a match of `_TIME`, on the named day or else at its most recent occurrence."""
    today, first = local_time(now, zone).date(), _clock(found)
    if day_text:
        day = _day(day_text, today)
    # A time without a day is its most recent occurrence, so in the morning, 23:00 means the evening before.
    else:
        day = today if _start_of(today, first.replace(second=0), zone) <= now else today - timedelta(days=1)
    if day is None:
        return None
    last, precision_s = (first, 1) if found["second"] else (first.replace(second=59), _MINUTE)
    return Period(_start_of(day, first, zone), _end_of(day, last, zone), precision_s, has_year=_has_year(day_text))


def _has_year(day_text: str) -> bool:
    return bool(_FOUR_DIGITS.search(day_text)) and not _AGO.fullmatch(day_text)


def _clock(found: re.Match[str]) -> time:
    return time(_hour(found), int(found["minute"] or 0), int(found["second"] or 0))


def _hour(found: re.Match[str]) -> int:
    hour = int(found["hour"])
    if not found["half"]:
        return hour
    if not 1 <= hour <= 12:
        raise ValueError(hour)
    return hour % 12 + (12 if found["half"] == "p" else 0)


def _zone(text: str) -> tzinfo:
    if text in ("z", "utc", "gmt"):
        return UTC
    digits = text[1:].replace(":", "").ljust(6, "0")
    offset = timedelta(hours=int(digits[:2]), minutes=int(digits[2:4]), seconds=int(digits[4:]))
    return timezone(-offset if text[0] == "-" else offset)


def _days(text: str, today: date) -> tuple[date, date] | None:
    """Return the first and the last day of the day, week, month or year that a text means."""
    if text == "last week":
        monday = today - timedelta(days=today.weekday() + 7)
        return monday, monday + timedelta(days=6)
    if text == "last month":
        last = today.replace(day=1) - timedelta(days=1)
        return last.replace(day=1), last
    if text == "last year" or _YEAR.fullmatch(text):
        year = today.year - 1 if text == "last year" else int(text)
        return date(year, 1, 1), date(year, 12, 31)
    if found := re.fullmatch("([0-9]{4})-([0-9]{1,2})", text):
        return _whole_month(int(found[1]), int(found[2]))
    words = text.split()
    if len(words) == 2 and (month := _index(words[0], MONTHS)) is not None and _FOUR_DIGITS.fullmatch(words[1]):
        return _whole_month(int(words[1]), month + 1)
    day = _day(text, today)
    return None if day is None else (day, day)


def _whole_month(year: int, month: int) -> tuple[date, date]:
    return date(year, month, 1), _month_end(year, month)


def _day(text: str, today: date) -> date | None:
    if text in ("today", "yesterday"):
        return today - timedelta(days=text == "yesterday")
    if (weekday := _index(text.removeprefix("last "), WEEKDAYS)) is not None:
        return today - timedelta(days=(today.weekday() - weekday - 1) % 7 + 1)
    if found := _AGO.fullmatch(text):
        return _back(today, int(found[1]), found[2])
    if re.fullmatch(_ISO_DAY, text):
        return date.fromisoformat(text.upper())
    if _SHORT_YEAR.fullmatch(text):
        raise UsageError(f"The year in {text!r} is not clear.", "Write it with four digits, like 2026-12-15.")
    return parse_day(text) or _named_day(text, today)


def _back(today: date, number: int, unit: str) -> date:
    if unit[0] in "dw":
        return today - timedelta(days=number * (7 if unit[0] == "w" else 1))
    months = today.year * 12 + today.month - 1 - number * (12 if unit[0] == "y" else 1)
    end = _month_end(months // 12, months % 12 + 1)
    return end.replace(day=min(today.day, end.day))


def _named_day(text: str, today: date) -> date | None:
    """Return a day whose month is a word, in any order; without a year, the last such day."""
    words = re.split("[ -]", _ORDINAL.sub(r"\1", text))
    weekday = _index(words[0], WEEKDAYS) if len(words) > 2 else None
    if weekday is not None:
        words = words[1:]
    months = [month for word in words if (month := _index(word, MONTHS)) is not None]
    days = [int(word) for word in words if re.fullmatch("[0-9]{1,2}", word)]
    years = [int(word) for word in words if re.fullmatch("[0-9]{4}", word)]
    if len(months) != 1 or len(days) != 1 or len(years) > 1 or len(words) != 2 + len(years):
        return None
    if years:
        day = date(years[0], months[0] + 1, days[0])
        if weekday not in (None, day.weekday()):
            raise ValueError(text)
        return day
    # The year 2000 is a leap year, so that 29 February is accepted.
    day = date(2000, months[0] + 1, days[0])
    while (day.month, day.day) == (2, 29) and not _is_leap(today.year):
        today = date(today.year - 1, 12, 31)
    that = day.replace(year=today.year)
    return that if that <= today else _named_day(text, date(today.year - 1, 12, 31))


def _is_leap(year: int) -> bool:
    return _month_end(year, 2).day == 29


def _month_end(year: int, month: int) -> date:
    return date(year + month // 12, month % 12 + 1, 1) - timedelta(days=1)


def _index(word: str, names: Sequence[str]) -> int | None:
    """Return the index of the name that a word equals or abbreviates to at least three letters; or None."""
    if len(word) < 3:
        return None
    return next((index for index, name in enumerate(names) if name.lower().startswith(word)), None)


def _start_of(day: date, at: time, zone: tzinfo | None) -> float:
    """Return the Unix time at which a local time first occurred, or at which a clock change skipped it."""
    return min(_unix(datetime.combine(day, at), zone), _end_of(day, at, zone))


def _end_of(day: date, at: time, zone: tzinfo | None) -> float:
    """Return the Unix time at which a local second ended for the last time, or at which a clock change skipped it."""
    wall = datetime.combine(day, at)
    first, last = (_unix(wall.replace(fold=fold), zone) for fold in (0, 1))
    # The local time exists: it occurs once, or twice if the clocks were put back.
    if last >= first:
        return last + 1
    # The clocks skipped this local time, so the moment of their change is found by bisection.
    while first - last > 1:
        middle = (first + last) // 2
        first, last = (first, middle) if local_time(middle, zone) <= wall else (middle, last)
    return first


def _unix(wall: datetime, zone: tzinfo | None) -> float:
    return wall.replace(tzinfo=zone).timestamp()


def local_time(unix_seconds: float, zone: tzinfo | None) -> datetime:
    """Convert a Unix time to a naive local time in a time zone, by default this computer's."""
    return datetime.fromtimestamp(unix_seconds, UTC).astimezone(zone).replace(tzinfo=None)
