from __future__ import annotations

import pytest

from capsa.api.members.roster import find_subjects
from capsa.core.ids import NodeId, OwnerId, format_id
from capsa.core.members.member_list import DeviceEntry, MemberEntry
from capsa.errors import NotFoundError


def _member(number: int, name: str) -> MemberEntry:
    device = DeviceEntry(NodeId(bytes([number + 100]) * 32), name, 0, revoked=False)
    return MemberEntry(OwnerId(bytes([number]) * 32), name, None, 0, (device,), revoked=False)


def test_a_whole_id_means_one_member_whatever_others_call_themselves() -> None:
    ben = _member(1, "Ben")
    mallory = _member(2, format_id(ben.owner))
    assert find_subjects(format_id(ben.owner), [mallory, ben], {}) == [ben.owner]
    assert find_subjects(format_id(ben.devices[0].node), [mallory, ben], {}) == [ben.devices[0].node]
    assert find_subjects("ben", [mallory, ben], {}) == [ben.owner, ben.devices[0].node]
    with pytest.raises(NotFoundError):
        find_subjects("Cleo", [mallory, ben], {})
