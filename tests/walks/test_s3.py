"""The guide to S3, typed as it stands."""

from __future__ import annotations

import re
import shutil

import pytest

from tests.walks.households import type_lines
from tests.walks.lan import lan
from tests.walks.pages import walk
from tests.walks.walking import walking


@pytest.mark.big
def test_restic_backs_up_with_the_lines_that_come_with_its_key(tmp_path):
    assert shutil.which("restic"), "run '.ci/install big'"
    with lan(tmp_path) as street, walking({"ann": street.machine("ann", {})}) as walker:
        home = walker.machines["ann"].folder
        (home / "Documents").mkdir()
        (home / "Documents" / "letter.txt").write_text("Salve!")
        (home / "restic-password.txt").write_text("a password of restic's")
        walker.set_up("ann")
        type_lines(walker, "ann", "capsa init --name Ann --copies 0 --no-passphrase")
        walker.walk(walk("S3"))
        added = walker.typed[-1][2].shown
        assert "RESTIC_REPOSITORY=s3:http://127.0.0.1:4750/backups" in added and "S3 is off" not in added
        assert "restic: can read, add in backups" in type_lines(walker, "ann", "capsa access list")

        with (home / ".bashrc").open("a") as pasted:
            pasted.writelines(re.findall(r"^ *export .*\n", added, re.MULTILINE))
        walker.walk(walk("S3 with restic"))
        assert "backups/locks/" in type_lines(walker, "ann", "capsa bin list backups")
        walker.walk(walk("S3 deletions"))
        assert "Salve!" in type_lines(walker, "ann", "restic -p restic-password.txt dump latest ~/Documents/letter.txt")
