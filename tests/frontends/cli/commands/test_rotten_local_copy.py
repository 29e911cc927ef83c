"""Each frontend replaces a local copy that has rotted unnoticed, before it gives up the only other copy."""

from __future__ import annotations

import os
import random

import pytest

import capsa
from capsa.frontends.http.routes import members
from tests.frontends.cli.commands.people import people
from tests.frontends.http.handlers import call_from_page

__all__ = ["people"]
pytestmark = pytest.mark.full

FILM = random.Random(0).randbytes(3_000_000)


def store_film(person):
    (person.folder / "film").write_bytes(FILM)
    person("put", person.folder / "film", code=None)


def rot(person):
    """Overwrite a few bytes of the film, without changing the size or the time of its segment."""
    segment = min((person.home / "store").rglob("*.segment"))
    before = segment.stat()
    with segment.open("r+b") as file:
        file.seek(len(FILM) // 2)
        file.write(bytes(64))
    os.utime(segment, ns=(before.st_atime_ns, before.st_mtime_ns))


def check_film(person):
    person("get", "film", "-o", person.folder / "got")
    assert (person.folder / "got").read_bytes() == FILM


@pytest.fixture
def friends(people):
    ann = people("Ann").init("--copies", "1").up()
    ben = people("Ben").join_as_new_member(ann).up()
    store_film(ann)
    ann.wait_for_copies()
    return ann, ben


@pytest.mark.parametrize("is_running", [True, False])
def test_going_alone_fetches_the_friends_copy_of_a_rotten_file(friends, is_running):
    ann, ben = friends
    if not is_running:
        ann.stop()
    rot(ann)

    ann("leave", "--alone", "--yes", "--now")

    ben.stop()
    check_film(ann)


def test_revoking_in_the_web_ui_fetches_the_members_copy_of_a_rotten_file(friends):
    ann, ben = friends
    rot(ann)
    [member] = [one["owner"] for one in ann("members").last["members"] if one["name"] == "Ben"]
    preview = call_from_page(ann.home, members.preview_revocation, members.Subject(member))
    devices = tuple(one.node for one in preview.devices)

    call_from_page(ann.home, members.revoke, members.Revoking(id=member, devices=devices, lose=0))

    ben.stop()
    check_film(ann)


def test_removing_a_target_in_python_fetches_its_copy_of_a_rotten_file(people):
    ann = people("Ann").init("--copies", "0")
    store_film(ann)
    ann("target", "add", ann.usb)
    ann("target", "sync")
    rot(ann)

    with capsa.Client(ann.home) as client:
        client.remove_target("usb")

    check_film(ann)
