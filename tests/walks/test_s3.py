"""The manual's page on S3, typed as it stands."""

from __future__ import annotations

import pytest

from tests.walks.lan import lan
from tests.walks.pages import Line, walk
from tests.walks.walking import walking


@pytest.mark.big
def test_a_key_comes_with_the_address_of_the_running_node(tmp_path):
    with lan(tmp_path) as street, walking({"ann": street.machine("ann", {})}) as walker:
        walker.set_up("ann")
        walker.type("ann", Line("capsa init --name Ann --copies 0 --no-passphrase", ""))
        walker.walk(walk("S3"))
        added, listed = (typed.shown for _, _, typed in walker.typed[-2:])
    assert "RESTIC_REPOSITORY=s3:http://127.0.0.1:4750/backups" in added and "S3 is off" not in added
    assert "restic: can read, add in backups" in listed
