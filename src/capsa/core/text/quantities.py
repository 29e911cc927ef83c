"""Parse and format sizes, durations and retention times."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Sequence
from typing import Final

from capsa.errors import UsageError

SIZE_MAX: Final = 2**63 - 1
RATE_LIMIT_MIN: Final = 20_000
"""The lowest accepted bandwidth limit, in bytes per second. A lower number probably lacks its unit."""

_SIZE_UNITS: Final = {
    **dict.fromkeys(("", "b", "byte", "bytes"), 1),
    **{letter: 1000 ** (power + 1) for power, letter in enumerate("kmgtp")},
    **{f"{letter}b": 1000 ** (power + 1) for power, letter in enumerate("kmgtp")},
    **{f"{letter}{i}": 1024 ** (power + 1) for power, letter in enumerate("kmgtp") for i in ("i", "ib")},
}
_DURATION_UNITS: Final = {
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), 1),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), 3600),
    **dict.fromkeys(("d", "day", "days"), 86400),
    **dict.fromkeys(("w", "week", "weeks"), 7 * 86400),
    **dict.fromkeys(("mo", "month", "months"), 31 * 86400),
    **dict.fromkeys(("y", "yr", "yrs", "year", "years"), 365 * 86400),
}
_NUMBER: Final = r"[0-9]{1,18}(?:[.,][0-9]{1,6})?"
_SIZE: Final = re.compile(rf"({_NUMBER})\s*([a-z]*)", re.ASCII)
_DURATION: Final = re.compile(rf"(?:{_NUMBER}\s*[a-z]+\s*){{1,7}}", re.ASCII | re.IGNORECASE)
_DURATION_PART: Final = re.compile(rf"({_NUMBER})\s*([a-z]+)", re.ASCII | re.IGNORECASE)
_THOUSANDS: Final = re.compile(r"[1-9][0-9]{0,2},[0-9]{3}")
_MONTHS_OR_MINUTES: Final = re.compile(rf"(?:.*y[a-z]*\s*)?({_NUMBER})\s*m", re.ASCII | re.IGNORECASE)
_PER_SECOND: Final = re.compile(r"\s*(?:/\s*s(?:ec|econd)?|ps)$", re.IGNORECASE)
_BITS: Final = re.compile("(.*)bits?", re.IGNORECASE)
_BITS_OR_BYTES: Final = re.compile("[kmgtKMGT]b$")
_DURATION_MAX: Final = 1000 * 365 * 86400


def parse_size(text: str) -> int:
    """Return the bytes in a size such as `200GB` or `200G` (powers of 1000), `10GiB` (of 1024) or `0`; `UsageError`."""
    found = _SIZE.fullmatch(_plain(text).lower())
    unit = _SIZE_UNITS.get(found[2]) if found else None
    number = _decimal(found[1], text) if found else ""
    if unit is None or float(number) * unit > SIZE_MAX:
        raise UsageError(f"{text!r} is not a size.", "Write sizes like 200GB, 10GiB or 0.")
    return int(number) * unit if number.isdecimal() else int(float(number) * unit)


def parse_rate_limit(text: str) -> int:
    """Return the bytes a second in a rate such as `2MB`, `500 kB/s`, `10Mbit`, `10 Mbps` or `0`; `UsageError`."""
    plain = _plain(text)
    amount = _PER_SECOND.sub("", plain)
    if plain.endswith("bps"):
        amount += "it"
    elif _BITS_OR_BYTES.search(amount):
        raise UsageError(f"{text!r} may mean bits or bytes.", f"Write {amount[:-1]}B or {amount[:-1]}bit.")
    bits = _BITS.fullmatch(amount)
    try:
        rate = parse_size(bits[1]) // 8 if bits else parse_size(amount)
    except UsageError:
        raise UsageError(f"{text!r} is not a rate.", "Write the amount per second, like 2MB or 10Mbit.") from None
    return check_rate_limit(rate)


def check_rate_limit(rate: int) -> int:
    """Return a limit in bytes a second, 0 for none; `UsageError` if a node could not work with it."""
    if rate and not RATE_LIMIT_MIN <= rate <= SIZE_MAX:
        hint = f"Give {show_size(RATE_LIMIT_MIN)} or more a second, such as 2MB or 10Mbit, or 0 for no limit."
        raise UsageError(f"{rate} bytes per second is not a valid limit.", hint)
    return rate


def parse_percent(text: str) -> int:
    """Return the number before an optional percent sign; `UsageError`."""
    number = _plain(text).removesuffix("%").strip()
    if not re.fullmatch("[0-9]{1,3}", number):
        raise UsageError(f"{text!r} is not a percentage.")
    return int(number)


def parse_count(text: str) -> int:
    """Parse a non-negative whole number. Raises `UsageError` for any other text."""
    number = _plain(text)
    if not re.fullmatch("[0-9]{1,9}", number):
        raise UsageError(f"{text!r} is not a whole number.", "Write numbers like 32 or 0.")
    return int(number)


def parse_duration(text: str) -> int:
    """Return the seconds in a duration such as `30m`, `48 hours`, `1h 30min` or `1y`; `UsageError` unless above zero.

    A year has 365 days, a month 31: no month of the calendar is longer.
    """
    plain = _plain(text)
    if plain.isascii() and plain.isdecimal():
        raise UsageError(f"{text!r} has no unit.", f"Write {plain}s, {plain}min, {plain}h or {plain}d.")
    parts = _DURATION_PART.findall(plain) if _DURATION.fullmatch(plain) else []
    units = [_DURATION_UNITS.get(unit.lower(), 0) for _, unit in parts]
    if (found := _MONTHS_OR_MINUTES.fullmatch(plain)) and (len(parts) > 1 or plain.endswith("M")):
        raise UsageError(f"{text!r} may mean {found[1]} minutes or {found[1]} months.", "Write min or months.")
    seconds = sum(float(_decimal(number, text)) * unit for (number, _), unit in zip(parts, units, strict=True))
    if not all(units) or units != sorted(set(units), reverse=True) or not 1 <= seconds <= _DURATION_MAX:
        raise UsageError(f"{text!r} is not a duration.", "Write durations like 30min, 48h or 7d.")
    return int(seconds)


def _plain(text: str) -> str:
    """Return the text with plain spaces and digits, whatever document it was copied from."""
    return unicodedata.normalize("NFKC", text).strip()


def _decimal(number: str, text: str) -> str:
    """Replace a decimal comma with a point. Raises `UsageError` if the comma may be a thousands separator."""
    if _THOUSANDS.fullmatch(number):
        point, whole = number.replace(",", "."), number.replace(",", "")
        raise UsageError(f"The number in {text!r} may be {point} or {whole}.", "Write it without a comma.")
    return number.replace(",", ".")


def means_minutes(text: str) -> bool:
    """Whether a duration uses the ambiguous unit `m`, which means minutes here, but months in restic."""
    return _MONTHS_OR_MINUTES.fullmatch(_plain(text)) is not None


def show_size(size: float) -> str:
    """Return a number of bytes for people, in powers of 1000: `999 B`, `1.5 MB`."""
    for unit in ("B", "kB", "MB", "GB", "TB"):
        if size < 999.5:
            return f"{size:.0f} {unit}" if unit == "B" or size >= 100 else f"{size:.1f} {unit}"
        size /= 1000
    return f"{size:.1f} PB"


def show_seconds(seconds: float) -> str:
    """Return a length of time for people: `42 s`, `3 min 5 s`, `2 h 10 min`."""
    whole = round(seconds)
    if whole < 60:
        return f"{whole} s"
    if whole < 3600:
        return f"{whole // 60} min {whole % 60} s"
    if whole < 2 * 86400:
        return f"{whole // 3600} h {whole % 3600 // 60} min"
    return f"{whole // 86400} days"


def show_age(seconds: float) -> str:
    """Return an age in one short word: `now`, `42 s`, `5 min`, `3 h`, `12 d`; `never` below zero."""
    if seconds < 0:
        return "never"
    whole = round(seconds)
    if whole < 1:
        return "now"
    for unit, size in (("d", 86400), ("h", 3600), ("min", 60)):
        if whole >= size:
            return f"{whole // size:,} {unit}"
    return f"{whole} s"


def join(words: Sequence[str]) -> str:
    """Join words into an English list, such as "Ben, Cleo and Dora"."""
    return " and ".join(filter(None, (", ".join(words[:-1]), *words[-1:])))


def count_of(number: int, noun: str, nouns: str = "") -> str:
    """Return a number of things for people: `1 block`, `1,500 blocks`; `nouns` is an irregular plural."""
    return f"{number:,} {noun if number == 1 else nouns or f'{noun}s'}"
