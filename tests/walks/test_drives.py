"""The manual's page on the mount and WebDAV, typed as it stands."""

from __future__ import annotations

import pytest

from tests.walks.lan import lan
from tests.walks.machines import Machine
from tests.walks.pages import Line, walk
from tests.walks.walking import walking


@pytest.mark.big
def test_a_mount_ends_at_ctrl_c_and_a_key_comes_with_the_address_of_its_folder(tmp_path):
    ann = Machine(tmp_path / "ann")  # on the street, she would have no right to mount
    with lan(tmp_path) as street, walking({"ann": ann, "ben": street.machine("ben", {})}) as walker:
        walker.set_up("ann", "ben")
        for name in walker.machines:
            walker.type(name, Line(f"capsa init --name {name} --copies 0 --no-passphrase", ""))
        walker.walk(walk("drives"))
        laptop, phone = (typed.shown for _, _, typed in walker.typed[-2:])
        [mount] = walker.interrupt("ann")
    assert mount.code == 0 and "capsa/snapshots" in mount.shown
    assert "http://127.0.0.1:4751/work/" in laptop and "cannot rename" not in laptop
    assert "http://127.0.0.1:4751/photos/phone/" in phone and "cannot rename" in phone
