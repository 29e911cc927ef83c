"""The record of a computer's targets: its frozen form, and which targets another computer reports."""

from __future__ import annotations

import json
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from capsa.core.backup.records import mark_of
from capsa.core.catalog.gaps import Gap, remedy
from capsa.core.control.targets import TargetAddress, TargetLine
from capsa.core.targets.record import RecordedTarget, TargetsRecord, advise_on_target, find_other_targets
from capsa.errors import FormatError
from tests.core.targets.samples import BUCKET, HERE, LOST, OTHER, RECORD, USB

VECTORS = json.loads((Path(__file__).parents[2] / "vectors" / "target_records.json").read_text())


def test_a_record_has_a_frozen_form_and_may_grow():
    assert RECORD.encode().hex() == VECTORS["record"]
    longer = [*msgspec.msgpack.decode(RECORD.encode()), [], "more"]
    longer[3][0].append("more")
    assert TargetsRecord.parse(RECORD.encode()) == TargetsRecord.parse(msgspec.msgpack.encode(longer)) == RECORD


def test_servers_are_recorded_in_a_list_of_their_own():
    record = replace(RECORD, targets=(USB, RecordedTarget("00112233", "nas", "sftp://ann@nas/backups")))
    assert record.encode().hex() == VECTORS["with a server"]
    assert TargetsRecord.parse(record.encode()) == record
    with pytest.raises(FormatError, match="too long"):
        TargetsRecord.parse(replace(record, targets=record.targets * 17).encode())


@pytest.mark.parametrize("vector", VECTORS["fails"], ids=lambda vector: vector["why"])
def test_an_invalid_record_is_refused(vector):
    with pytest.raises(FormatError):
        TargetsRecord.parse(bytes.fromhex(vector["record"]))


def test_a_bucket_is_recorded_without_its_credentials():
    address = TargetAddress(b"s3://backups/ann", b"", "https://s3.example.net", "eu", b"/home/ann/key")
    assert RecordedTarget.of(TargetLine(BUCKET.id, "cloud", address, 0)) == BUCKET
    command = "capsa target add s3://backups/ann --endpoint https://s3.example.net --region eu --credentials FILE"
    assert command in advise_on_target(BUCKET).text


def test_a_folder_with_any_name_can_be_recorded():
    target = RecordedTarget.of(TargetLine(USB.id, "a\nb", TargetAddress(b"/media/\xff\x1b"), 0))
    assert TargetsRecord.parse(replace(RECORD, targets=(target,)).encode()).targets == (target,)


@pytest.mark.parametrize(
    ("successor", "own", "more", "states"),
    [
        (HERE, (), None, ["paused"]),
        (LOST, (), None, ["stopped"]),
        (OTHER, (), None, []),
        (HERE, (USB.id,), None, []),
        (HERE, (), TargetsRecord(1, HERE, targets=(USB,)), []),  # removed here since the last backup
        (HERE, (), TargetsRecord(1, OTHER, targets=(USB,)), ["paused"]),
        (LOST, (), TargetsRecord(1, OTHER, targets=(USB,)), ["elsewhere"]),
        (HERE, (), TargetsRecord(1, OTHER, forgotten=(mark_of(LOST, USB.id),)), []),
        (HERE, (), TargetsRecord(1, HERE, forgotten=(mark_of(OTHER, USB.id),)), ["paused"]),
    ],
)
def test_a_revoked_computers_target_is_reported_until_it_is_used_or_forgotten(successor, own, more, states):
    records = {LOST: TargetsRecord(1, LOST, targets=(USB,))} | ({more.device: more} if more else {})
    found = find_other_targets(records, HERE, own, {HERE, OTHER}, {HERE: HERE, OTHER: OTHER, LOST: successor})
    assert [state for _, _, state in found] == states


def test_advice_on_a_lost_computer_names_its_replacement_and_has_no_commands_in_the_web_ui():
    advice = remedy([Gap(LOST, "laptop")])
    assert "'capsa recover --replaces aibaeaqcaiba' if this computer replaces it" in advice.text
    assert advice.web.endswith("If it is lost, replace it, or remove it under Network.")
    assert advise_on_target(USB).web == "Add it again or forget it under Backups."


@pytest.mark.parametrize(
    ("typed", "recorded"),
    [("E:\\", "/E:/"), ("E:\\My backups", "/E:/My backups"), ("\\\\nas\\share\\ann", "//nas/share/ann")],
)
def test_a_folder_of_windows_is_recorded_with_a_slash_and_shown_as_it_is_typed(typed, recorded):
    target = RecordedTarget.of(TargetLine(USB.id, "USB", TargetAddress(typed.encode()), 0))
    assert target.location == recorded
    for written in (target, replace(target, location=typed)):  # release 0.4.0 wrote the second form
        first, second = TargetsRecord.parse(replace(RECORD, targets=(written, BUCKET)).encode()).targets
        assert (first.typed_location, second) == (typed, BUCKET)
        assert typed in advise_on_target(first).text


@pytest.mark.parametrize("location", ["tape://library/7", "vault:drive"])
def test_a_target_of_an_unknown_kind_is_named_and_hides_no_other(location):
    record = replace(RECORD, targets=(USB, later := replace(BUCKET, location=location)))
    in_one_list = msgspec.msgpack.encode(replace(record, targets=(later, USB)))
    assert TargetsRecord.parse(record.encode()) == record
    assert TargetsRecord.parse(in_one_list).encode() == record.encode()
    assert "upgrade capsa" in advise_on_target(later).text
