"""`recover --from` takes all that a damaged disk still has, and names what it has skipped."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from capsa.core.targets.layout import DESCRIPTOR, Descriptor
from capsa.frontends.cli.exits import Exit
from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.people import people
from tests.frontends.cli.commands.target_owner import ann
from tests.stores.targets.parity_files import remove_parity
from tests.stores.targets.read_errors import make_unreadable

__all__ = ["ann", "people"]
pytestmark = pytest.mark.full


@pytest.mark.parametrize("damage", ["unreadable", "zeroed"])
def test_the_update_before_a_damaged_state_is_recovered_with_a_warning(ann, monkeypatch, damage):
    ann.backup("--to", ann.usb)
    before = read(ann.docs)
    write(ann.docs, {"note": "second"})
    ann.backup()
    newest = max(ann.usb.glob("capsa-target/*/states/*"))
    remove_parity(newest)
    if damage == "unreadable":
        make_unreadable(monkeypatch, newest)
    else:
        newest.write_bytes(bytes(newest.stat().st_size))
    said = ann.recover(ann.usb, code=Exit.INTEGRITY).stderr
    assert newest.name in said and "nothing newer" not in said
    assert ann.restored() == before


def test_the_copy_of_an_unreadable_descriptor_is_used_and_its_name_is_made_printable(ann, monkeypatch):
    ann.backup("--to", ann.usb)
    copy = ann.usb / f"{DESCRIPTOR}.copy"
    copy.write_bytes(replace(Descriptor.parse(copy.read_bytes()), name="usb\x1b[2J\n").encode())
    make_unreadable(monkeypatch, ann.usb / DESCRIPTOR)
    assert ann.recover(ann.usb).last["warnings"][0].startswith("usb_[2J_ was last updated")
    assert ann.restored() == read(ann.docs)


def test_a_disk_that_lacks_the_newest_catalog_gives_its_backup_and_the_recovery_is_incomplete(people):
    ben = people("Ben").init("--copies", "1").up("--capacity", "0")
    ann = people("Ann").join_as_new_member(ben)
    on_disk = ann.back_up("--to", ann.usb, code=None)
    plug_in = ann.unplug(ann.usb)
    ann.back_up(code=None)
    ann.lose_computer()
    card = ben("card").last["card"]
    assert not ann.recover("-", "--replaces", "Ann", stdin=card, code=Exit.INTEGRITY).last["complete"]
    plug_in()
    ann("target", "add", ann.usb)
    ben.stop()
    ann.lose_computer()
    assert not ann.recover("--from", ann.usb, code=Exit.INTEGRITY).last["complete"]
    ann.check_backups([on_disk])
