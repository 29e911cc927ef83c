"""What the computers of one owner tell each other of the holders of a claim part."""

from __future__ import annotations

import pytest
from msgspec import msgpack

from capsa.core.copies.grades import count_other
from capsa.core.copies.holder_status import ClaimRange, HolderStatus
from capsa.core.copies.redundancy import CopyStatus
from capsa.core.copies.watched import WatchedPart
from capsa.core.encoding import decode, encode
from capsa.core.messages import PartHolders, PartReport
from capsa.errors import FormatError

HOME, HOLDER, OTHER = (bytes([number]) * 32 for number in range(3))


def test_a_report_is_frozen_and_bounded():
    claims = [ClaimRange(b"a", 0, 8, 1), ClaimRange(b"b", 8, 1, 1, offloaded=True)]
    report = WatchedPart.at_home(HOME, claims, {HOLDER: 0x103}).report([HOLDER, OTHER])
    without_last_field = bytes.fromhex("91929492c4020301c400c4020001c400c3c0")
    assert msgpack.decode(without_last_field, type=PartHolders) == PartHolders((report, None))
    assert encode(PartHolders((report, None), b"\7")).hex() == "92929492c4020301c400c4020001c400c3c0c40107"
    with pytest.raises(FormatError):
        decode(PartReport, encode(PartReport((bytes(129),))), size_max=1000)


@pytest.mark.parametrize(
    ("sender", "silent", "held"), [(HOME, {HOLDER}, 0b10), (OTHER, {HOLDER}, 0b11), (HOME, set(), 0b01)]
)
def test_only_the_home_corrects_what_is_known_and_only_of_silent_nodes(sender, silent, held):
    part = WatchedPart(HOME, held={HOLDER: 0b01})
    part.learn(PartReport((b"\2",)), [HOLDER], sender=sender, silent=silent)
    assert part.held == {HOLDER: held}


@pytest.mark.parametrize(
    ("home", "kept", "expected"),
    [
        (HolderStatus.PRESENT, {}, CopyStatus(2, 2)),
        (HolderStatus.OFFLINE, {}, CopyStatus(2, 2, offline=1)),
        (HolderStatus.LOST, {}, CopyStatus(1, 2, at_home=False)),
        (HolderStatus.OFFLINE, {"offloaded": 1}, CopyStatus(1, 2, at_home=False)),
        (HolderStatus.LOST, {"offloaded": 1, "without_local_copy": 1}, CopyStatus(1, 1, at_home=False)),
    ],
)
def test_the_wanted_copies_do_not_depend_on_whether_the_writer_answers(home, kept, expected):
    claim = WatchedPart(HOME, **kept).range_of(b"a", 0, 1, 1)
    assert count_other(claim, {HOLDER: 1}, {HOME: home, HOLDER: HolderStatus.PRESENT}, home=HOME) == expected


@pytest.mark.parametrize(
    ("node", "is_home_online", "meanwhile"), [(HOLDER, True, 0b111), (HOLDER, False, 0b110), (HOME, True, 0b110)]
)
def test_a_copy_that_a_holder_has_lost_counts_until_the_poll_ends_if_its_uploader_is_online(
    node, is_home_online, meanwhile
):
    part = WatchedPart(HOME, held={node: 0b011})
    part.note_answer(node, 0b110, is_home_online=is_home_online)
    assert part.held == {node: meanwhile}
    part.end_moves()
    assert part.held == {node: 0b110}
