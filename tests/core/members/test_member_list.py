"""Who invited whom, as a tree."""

from __future__ import annotations

from capsa.core.members.member_list import list_members
from capsa.core.members.statements import certify
from tests.core.cast import NOW, Cast


def tree(cast: Cast, *, revoked: bool = False) -> list[str]:
    """Each member's name behind that of its inviter, with a mark for those who are revoked."""
    entries = list_members(cast.roster(), revoked=revoked)
    names = {entry.owner: entry.name for entry in entries}
    return [
        f"{names.get(entry.inviter, '?') if entry.inviter else ''}>{entry.name}{'!' if entry.revoked else ''}"
        for entry in entries
    ]


def test_everybody_stands_behind_the_inviter() -> None:
    cast = Cast()
    for inviter, joiner in (("founder", "ann"), ("founder", "ben"), ("ann", "cleo"), ("cleo", "dan"), ("ben", "eve")):
        cast.bring(inviter, joiner)
    lines = tree(cast)
    assert lines[0] == ">founder" and sorted(lines) == sorted(
        [">founder", "founder>ann", "ann>cleo", "cleo>dan", "founder>ben", "ben>eve"]
    )
    assert lines.index("cleo>dan") == lines.index("ann>cleo") + 1 == lines.index("founder>ann") + 2


def test_the_revoked_are_listed_only_when_asked_for() -> None:
    cast = Cast()
    cast.bring("founder", "ann")
    cast.bring("ann", "ben")
    laptop = cast.device("laptop")
    cast.statements.append(certify(cast.key("ben"), laptop, cast.network, created=NOW, name="laptop"))
    cast.revoke("founder", cast.owner("ann"), keeps=cast.roster().statements_to_keep(cast.owner("ann")))
    cast.revoke("ben", laptop.node)
    assert tree(cast) == [">founder", "?>ben"]
    assert tree(cast, revoked=True) == [">founder", "founder>ann!", "ann>ben"]
    assert [len(entry.devices) for entry in list_members(cast.roster())] == [1, 1]
    devices = list_members(cast.roster(), revoked=True)[2].devices
    assert {(device.name, device.revoked) for device in devices} == {("ben", False), ("laptop", True)}


def test_a_ring_of_invites_hides_nobody() -> None:
    """Ann invited Ben, was revoked by her inviter, and came back through Ben, who was revoked then."""
    cast = Cast()
    for inviter, joiner in (
        *(("founder", "host"), ("host", "ann"), ("ann", "ben")),
        *(("host", "cleo"), ("cleo", "dan"), ("dan", "ben")),
    ):
        cast.bring(inviter, joiner)
    cast.revoke("host", cast.owner("ann"))
    cast.bring("ben", "ann")
    cast.revoke("founder", cast.owner("ben"), keeps=cast.roster().statements_to_keep(cast.owner("ben")))
    lines = tree(cast, revoked=True)
    assert {"ann>ben!", "ben>ann"} <= set(lines) and len(lines) == 6
