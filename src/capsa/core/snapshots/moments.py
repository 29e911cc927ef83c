"""Parse the days and times that people write, and show a time to people."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from typing import Final

from capsa.core.text.quantities import parse_duration
from capsa.core.text.times import MONTHS, WEEKDAYS, parse_day
from capsa.errors import UsageError

EXAMPLES: Final = "2026-12-15, '15 Dec 2026 03:00', yesterday or '3 days ago'"

_LENGTH_MAX: Final = 80
_DASHES: Final = re.compile("[\u2010-\u2015\u2212]")
_FILLING: Final = re.compile(r"[,.](?=\s|$)|\b(?:at|on|of|the)\s")
"""What stands between the parts of a date and says nothing."""
_COMPACT: Final = re.compile(r"([0-9]{4})([0-9]{2})([0-9]{2})(?:t([0-9]{2})([0-9]{2})([0-9]{2})?(.*))?")
_TIME: Final = re.compile(
    r"(?:(?<!\S)|(?<=[0-9])t)(?=[0-9]{1,2}(?::| ?[ap]\.?m\b))"
    r"(?P<hour>[0-9]{1,2})(?::(?P<minute>[0-9]{2})(?::(?P<second>[0-9]{2})(?:\.[0-9]{1,9})?)?)?"
    r"(?: ?(?P<half>[ap])\.?m\b)?(?: ?(?P<zone>z|utc|gmt|[+-][0-9]{2}:?[0-9]{2}))?(?!\S)"
)
_AGO: Final = re.compile(r"([0-9]{1,5}) ?(d|days?|w|weeks?|mo|months?|y|yrs?|years?) ago")
_SHORT_YEAR: Final = re.compile(r"[0-9]{1,2}([-./])[0-9]{1,2}\1[0-9]{2}")
_ORDINAL: Final = re.compile(r"([0-9])(?:st|nd|rd|th)\b")
_YEAR_OR_MONTH: Final = re.compile(r"\s*([0-9]{4})(-[0-9]{1,2})?\s*")
_MINUTE: Final = 60


def parse_moment(text: str, now: float, zone: tzinfo | None = None) -> float | None:
    """Return when the day, minute or second ends that a text means (Unix seconds); None if it is no date or time.

    So `yesterday` is the midnight after it, and 03:00 the end of that minute. Times without a zone are those of `zone`,
    the system's if None. Raises `UsageError` if the text may mean two days, or if there is no such day or time.
    """
    plain = _DASHES.sub("-", unicodedata.normalize("NFKC", text[: _LENGTH_MAX + 1])).strip()
    if len(plain) > _LENGTH_MAX or not plain.isascii():
        return None
    try:
        return _parse(plain, now, zone)
    except (ValueError, OverflowError, OSError):
        raise UsageError(f"There is no such day or time as {text!r}.", f"Write it like {EXAMPLES}.") from None


def parse_since(text: str, now: float, zone: tzinfo | None = None) -> float:
    """Return when the day or minute begins that a text means, or the time of an age such as `7d` (Unix seconds).

    Raises `UsageError`. `zone` is the system's if None.
    """
    if found := _YEAR_OR_MONTH.fullmatch(text):
        text = f"{found[1]}{found[2] or '-01'}-01"
    if (end := parse_moment(text, now, zone)) is None:
        try:
            return now - parse_duration(text)
        except UsageError:
            raise UsageError(f"{text!r} is neither a date nor a duration.", f"Write 7d, 48h, {EXAMPLES}.") from None
    if local_time(end, zone).time() != time():
        return end - _MINUTE
    return _unix(datetime.combine(local_time(end - 1, zone).date(), time()), zone)


def show_moment(unix_seconds: float, zone: tzinfo | None = None) -> str:
    """Return a local time for people, to the minute: `15 December 2026, 03:00`."""
    moment = local_time(unix_seconds, zone)
    return f"{moment.day} {MONTHS[moment.month - 1]} {moment.year:04}, {moment:%H:%M}"


def _parse(plain: str, now: float, zone: tzinfo | None) -> float | None:
    text = " ".join(_FILLING.sub(" ", re.sub(r"^an?\b", "1", plain.lower())).split())
    if compact := _COMPACT.fullmatch(text):
        parts = compact.groups("")
        text = "-".join(parts[:3]) + (f"t{parts[3]}:{parts[4]}:{parts[5] or '00'}{parts[6]}" if parts[3] else "")
    found = _TIME.search(text)
    if found is None:
        if text.endswith(" ago") and not _AGO.fullmatch(text):
            return now - parse_duration(re.sub(r"(?i)^an?\b", "1", plain)[:-4]) + 1
        last = _last_day(text, local_time(now, zone).date())
        return None if last is None else _end_of(last, time(23, 59, 59), zone)
    zone = _zone(found["zone"]) if found["zone"] else zone
    today = local_time(now, zone).date()
    at = time(_hour(found), int(found["minute"] or 0), int(found["second"] or 59))
    if text := " ".join((text[: found.start()] + " " + text[found.end() :]).split()):
        day = _day(text, today)
        return None if day is None else _end_of(day, at, zone)
    end = _end_of(today, at, zone)
    return (
        end if end - _MINUTE <= now else _end_of(today - timedelta(days=1), at, zone)
    )  # in the morning, 23:00 is over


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
    offset = timedelta(hours=int(text[1:3]), minutes=int(text[-2:]))
    return timezone(-offset if text[0] == "-" else offset)


def _last_day(text: str, today: date) -> date | None:
    """Return the last day of the day, week, month or year that a text means."""
    if text == "last week":
        return today - timedelta(days=today.weekday() + 1)
    if text == "last month":
        return today.replace(day=1) - timedelta(days=1)
    if text == "last year":
        return date(today.year - 1, 12, 31)
    if re.fullmatch("(?:19|20|21)[0-9]{2}", text):
        return date(int(text), 12, 31)
    if found := re.fullmatch("([0-9]{4})-([0-9]{1,2})", text):
        return _month_end(int(found[1]), int(found[2]))
    words = text.split()
    if len(words) == 2 and (month := _index(words[0], MONTHS)) is not None and re.fullmatch("[0-9]{4}", words[1]):
        return _month_end(int(words[1]), month + 1)
    return _day(text, today)


def _day(text: str, today: date) -> date | None:
    if text in ("today", "yesterday"):
        return today - timedelta(days=text == "yesterday")
    if (weekday := _index(text.removeprefix("last "), WEEKDAYS)) is not None:
        return today - timedelta(days=(today.weekday() - weekday - 1) % 7 + 1)
    if found := _AGO.fullmatch(text):
        return _back(today, int(found[1]), found[2])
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
    if len(words) > 2 and _index(words[0], WEEKDAYS) is not None:
        words = words[1:]
    months = [month for word in words if (month := _index(word, MONTHS)) is not None]
    days = [int(word) for word in words if re.fullmatch("[0-9]{1,2}", word)]
    years = [int(word) for word in words if re.fullmatch("[0-9]{4}", word)]
    if len(months) != 1 or len(days) != 1 or len(years) > 1 or len(words) != 2 + len(years):
        return None
    if years:
        return date(years[0], months[0] + 1, days[0])
    day = date(2000, months[0] + 1, days[0])  # a leap year
    while (day.month, day.day) == (2, 29) and not _is_leap(today.year):
        today = date(today.year - 1, 12, 31)
    that = day.replace(year=today.year)
    return that if that <= today else _named_day(text, date(today.year - 1, 12, 31))


def _is_leap(year: int) -> bool:
    return _month_end(year, 2).day == 29


def _month_end(year: int, month: int) -> date:
    return date(year + month // 12, month % 12 + 1, 1) - timedelta(days=1)


def _index(word: str, names: Sequence[str]) -> int | None:
    """Return which name a word is, or is the beginning of."""
    if len(word) < 3:
        return None
    return next((index for index, name in enumerate(names) if name.lower().startswith(word)), None)


def _end_of(day: date, at: time, zone: tzinfo | None) -> float:
    """Return when the last second ends at which clocks showed this, or before which they skipped it."""
    wall = datetime.combine(day, at)
    first, last = (_unix(wall.replace(fold=fold), zone) for fold in (0, 1))
    if last >= first:  # it comes once, or twice
        return last + 1
    while first - last > 1:  # clocks skipped it between these two
        middle = (first + last) // 2
        first, last = (first, middle) if local_time(middle, zone) <= wall else (middle, last)
    return first


def _unix(wall: datetime, zone: tzinfo | None) -> float:
    return wall.replace(tzinfo=zone).timestamp()


def local_time(unix_seconds: float, zone: tzinfo | None) -> datetime:
    """Return what a clock shows in a zone, by default this computer's."""
    return datetime.fromtimestamp(unix_seconds, UTC).astimezone(zone).replace(tzinfo=None)
