"""Tell the owner about members who have left recently, and how to get the copies that they may still keep."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Final

from msgspec import Struct

from capsa.advice import Advice, advise
from capsa.core.control.claims import BIN_DAYS
from capsa.core.ids import OwnerId
from capsa.core.members.features import bin_days_of, latest_features
from capsa.core.members.member_list import list_members
from capsa.core.members.roster import Roster
from capsa.core.text.quantities import count_of, join
from capsa.core.text.times import moment, tell_date

_DAY_SECONDS: Final = 86400
_MENTIONED_DAYS: Final = 30
"""For how long the health status mentions a departure that has cost no file."""
_NAMED_MAX: Final = 3


class DepartedMember(Struct, frozen=True):
    """A member whose last computer has left the network."""

    name: str
    left: int
    """The Unix time at which that computer left, by its own clock."""
    bin_days: int = BIN_DAYS
    """For how many days that computer keeps the copies that it could not move to other computers."""

    def has_left_within(self, days: int, now: float) -> bool:
        # A date in the far future is ignored, or a wrong clock would keep the departure recent for years.
        return -_DAY_SECONDS < now - self.left < days * _DAY_SECONDS


def find_departed(roster: Roster, owner: OwnerId) -> tuple[DepartedMember, ...]:
    """Return the other members who have left since `owner` joined, the latest first."""
    members = list_members(roster)
    joined = next((member.since for member in members if member.owner == owner), 0)
    gone = [(one, one.left) for one in members if one.owner != owner and one.left is not None and one.left >= joined]
    features = latest_features(roster.statements) if gone else {}
    departed = []
    for member, left in gone:
        periods = (bin_days_of(features[node].names) for node in roster.revoked_devices(member.owner) & features.keys())
        departed.append(DepartedMember(member.name, left, max(filter(None, periods), default=BIN_DAYS)))
    return tuple(sorted(departed, key=lambda member: (-member.left, member.name)))


def who_may_keep_copies(departed: Sequence[DepartedMember], now: float) -> list[DepartedMember]:
    """Return the first few of the departed members whose bins may still have the owner's data."""
    return [member for member in departed if member.has_left_within(member.bin_days, now)][:_NAMED_MAX]


def tell_kept_copies(members: Sequence[DepartedMember], now: datetime) -> list[str]:
    """Say of each of these members when they left, and for how long they may keep the owner's data."""
    return [
        f"{_tell_departure(member, now)}, and may keep copies of your files for about "
        f"{count_of(member.bin_days, 'day')} from then."
        for member in members
    ]


def advise_rescue(members: Sequence[DepartedMember]) -> Advice:
    """Say how to get missing files from the data directories of these members; nothing if there are none."""
    if not members:
        return Advice()
    if len(members) == 1:
        return advise(
            "To get the missing files, ask {name} to stop capsa and to lend you its data directory. Then run "
            "`capsa recover --kit KIT --from DIR` here, with your recovery kit and that directory.",
            name=members[0].name,
        )
    return advise(
        "To get the missing files, ask {names} to stop capsa and to lend you their data directories. Then run "
        "`capsa recover --kit KIT --from DIR` here, with your recovery kit and each of these directories.",
        names=join([member.name for member in members]),
    )


def tell_departures(departed: Sequence[DepartedMember], now: datetime) -> list[str]:
    """Say of the first few members who have left recently that their copies no longer count."""
    recent = [member for member in departed if member.has_left_within(_MENTIONED_DAYS, now.timestamp())]
    return [f"{_tell_departure(member, now)}, and keeps no copies for you any more." for member in recent[:_NAMED_MAX]]


def _tell_departure(member: DepartedMember, now: datetime) -> str:
    return f"{member.name} left the network on {tell_date(moment(member.left).astimezone(now.tzinfo), now)}"
