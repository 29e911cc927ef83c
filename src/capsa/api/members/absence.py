"""Announce that this computer will be away, so that the others make no copies because of it."""

from __future__ import annotations

from datetime import datetime

from msgspec import Struct

from capsa.api.home.connection import HomeConnection
from capsa.api.results import moment_if
from capsa.core.peers.absences import Absent, AbsentReply, check_absence
from capsa.core.text.quantities import parse_retention


class Absence(Struct, frozen=True):
    """Until when this computer is announced to be away, None if it is not; how many other nodes were told just now."""

    until: datetime | None
    told: int


async def announce(connection: HomeConnection, until: str = "", *, back: bool = False) -> Absence:
    """Announce an absence `until` a date such as `2027-08-15`, or for a duration such as `3w`; or that it is over.

    With neither, only return what is announced. Raises `UsageError` on another text, a past time, and one too far
    ahead; `RefusedError` if no node runs.
    """
    at: int | None = 0 if back else None
    if until and not back:
        now = connection.clock.now()
        at = check_absence(parse_retention(until, now)[0], now)
    reply = await connection.link.ask(Absent(at), AbsentReply)
    return Absence(moment_if(reply.until), reply.told)
