"""Which target the owner means by what they have typed."""

from __future__ import annotations

import asyncio
import os

import pytest
from msgspec.structs import replace

from capsa.api.targets.addresses import parse_address, with_known_service
from capsa.core.control.targets import TargetAddress
from capsa.core.targets.typed_places import default_name
from capsa.errors import UsageError

ID = "0123456789abcdef"
PLACE = b"s3://backups/ann"
KNOWN = TargetAddress(PLACE, b"", "https://s3.example.net", "eu", b"/old.key")
SECOND = TargetAddress(PLACE, b"", "https://s3.example.org", "us", b"/second.key")


@pytest.mark.parametrize(
    "given",
    [
        {},
        {"credentials": b"/new.key"},
        {"region": "ap"},
        {"endpoint": KNOWN.endpoint},
        {"endpoint": "https://moved.example.net"},
        {"endpoint": "https://moved.example.net", "region": "ap", "credentials": b"/new.key"},
    ],
)
def test_each_setting_of_a_known_bucket_stays_unless_it_is_given(given):
    assert with_known_service(TargetAddress(PLACE, **given), [KNOWN]) == replace(KNOWN, **given)


@pytest.mark.parametrize("place", [b"s3://backups/ben", b"s3://backups/ann/more", b"/media/usb"])
def test_another_place_gets_no_setting_of_a_known_bucket(place):
    assert with_known_service(TargetAddress(place), [KNOWN]) == TargetAddress(place)


def test_buckets_of_one_name_at_two_services_never_get_each_others_credentials():
    both = [KNOWN, SECOND]
    assert with_known_service(TargetAddress(PLACE, endpoint=SECOND.endpoint), both) == SECOND
    third = TargetAddress(PLACE, endpoint="https://s3.example.com", credentials=b"/third.key")
    assert with_known_service(third, both) == third
    for unclear in (replace(third, endpoint=""), replace(third, credentials=b"")):
        with pytest.raises(UsageError, match="several services"):
            with_known_service(unclear, both)


def location_of(place):
    return os.fsdecode(asyncio.run(parse_address(place, {})).location)


def make_target(folder):
    (folder / "capsa-target").mkdir(parents=True)
    (folder / "capsa-target" / "target.json").touch()


@pytest.mark.parametrize("inside", ["", ID, f"{ID}/states", f"{ID}/capsa-target/..", "mine", "mine/new"])
def test_a_folder_inside_a_target_stands_for_the_target(tmp_path, inside):
    make_target(tmp_path)
    assert location_of(tmp_path / "capsa-target" / inside) == str(tmp_path)


def test_a_folder_inside_an_unplugged_target_is_recognised_by_the_id(tmp_path):
    assert location_of(tmp_path / "capsa-target" / ID / "states") == str(tmp_path)


def test_an_ordinary_folder_of_that_name_can_contain_targets(tmp_path):
    assert location_of(tmp_path / "capsa-target" / "ann") == str(tmp_path / "capsa-target" / "ann")


def test_a_target_that_exists_within_another_stays_reachable(tmp_path):
    make_target(tmp_path)
    make_target(inner := tmp_path / "capsa-target" / ID)
    assert location_of(inner) == location_of(inner / "capsa-target" / ID) == str(inner)


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        (f"s3://backups/ann/capsa-target/{ID}", "s3://backups/ann"),
        (f"s3://backups/capsa-target/{ID}/states/", "s3://backups"),
        ("s3://backups/capsa-target", "s3://backups/capsa-target"),
        (f"s3://capsa-target/{ID}", f"s3://capsa-target/{ID}"),
    ],
)
def test_a_prefix_inside_a_target_stands_for_the_target(typed, meant):
    assert location_of(typed) == meant


@pytest.mark.parametrize("inside", [b"/capsa-target", b"/capsa-target/mine"])
def test_a_prefix_inside_a_known_target_needs_no_id(inside):
    assert with_known_service(TargetAddress(PLACE + inside), [KNOWN]) == KNOWN
    inner = replace(SECOND, location=PLACE + inside)
    assert with_known_service(TargetAddress(PLACE + inside), [KNOWN, inner]) == inner


@pytest.mark.parametrize(
    ("typed", "location", "name"),
    [
        (" SFTP://ann@nas:2222/srv/backups/ ", "sftp://ann@nas:2222/srv/backups", "backups"),
        (f"sftp://nas/srv/capsa-target/{ID}/states", "sftp://nas/srv", "srv"),
        (f"sftp://nas/capsa-target/{ID}", "sftp://nas/", "nas"),
        ("sftp://ann@nas/~", "sftp://ann@nas/~", "nas"),
        (f"rclone:drive:backups/capsa-target/{ID}", "rclone:drive:backups", "backups"),
        (f"rclone:drive:capsa-target/{ID}", "rclone:drive:", "drive"),
        (f"rclone:drive:/capsa-target/{ID}", "rclone:drive:/", "drive"),
        ("rclone:drive:backups/capsa-target", "rclone:drive:backups", "backups"),
    ],
)
async def test_a_remote_location_has_one_spelling_and_is_never_inside_a_target(typed, location, name):
    address = await parse_address(typed, {})
    assert address == TargetAddress(location.encode()) and default_name(address.kind, location) == name


@pytest.mark.parametrize("typed", ["sftp:ann@nas:backups", "ann@nas:backups", "ssh://nas/backups", "sftp:/nas/backups"])
async def test_the_notation_of_another_program_is_no_folder_even_if_one_has_that_name(typed, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / typed).mkdir(parents=True)
    with pytest.raises(UsageError) as caught:
        await parse_address(typed, {})
    assert "sftp://" in caught.value.hint
    assert (await parse_address(f"./{typed}", {})).kind.is_path


async def test_a_name_with_a_colon_is_a_folder_only_if_it_exists(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(UsageError) as caught:
        await parse_address("drive:backups", {})
    assert "rclone:REMOTE:PATH" in caught.value.hint
    (tmp_path / "drive:backups").mkdir()
    assert (await parse_address("drive:backups", {})).kind.is_path
