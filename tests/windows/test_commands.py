"""Commands whose checks differ on Windows."""

from __future__ import annotations

import pytest

from capsa.api.home.settings import read_settings
from capsa.api.keystore.unattended import UNATTENDED_ADVICE
from capsa.frontends.cli import main
from capsa.frontends.cli.commands import unlock
from capsa.frontends.cli.exits import Exit
from capsa.platform.privacy import make_private
from capsa.stores.disk import OVERSTRAINED_HINT
from tests.windows.access_lists import open_to_everyone

pytestmark = pytest.mark.steady


def run(folder, *words):
    return main(["--home", str(folder / "home"), *map(str, words)])


def test_only_a_private_passphrase_file_serves_for_unattended_backups(tmp_path, capfd):
    (file := tmp_path / "passphrase").write_text("correct horse battery staple")
    make_private(file)
    assert run(tmp_path, "init", "--passphrase-file", file) == Exit.DONE
    assert run(tmp_path, "unlock", "--unattended", "--passphrase-file", file) == Exit.DONE
    assert "Other users" not in capfd.readouterr().err
    open_to_everyone(file)
    assert run(tmp_path, "unlock", "--unattended", "--passphrase-file", file) == Exit.REFUSED
    assert run(tmp_path / "other", "init", "--passphrase-file", file) == Exit.DONE
    said = capfd.readouterr().err
    assert said.count("Other users can read") == said.count("icacls") == 2 and "chmod" not in said


def test_a_pipeline_is_refused_before_it_is_scheduled(tmp_path, capfd):
    (docs := tmp_path / "docs").mkdir()
    assert run(tmp_path, "init", "--no-passphrase") == Exit.DONE
    for words in ((docs, "--before"), (docs, "--after"), ("--as", "dump", "--stdin-from")):
        assert run(tmp_path, "backup", "--daily", "03:00", *words, "dump | pack") == Exit.USAGE
        assert "pipeline" in capfd.readouterr().err
        assert not read_settings(tmp_path / "home").keep


def test_hints_name_nothing_that_windows_lacks(tmp_path, capfd):
    assert run(tmp_path, "init", "--no-passphrase") == Exit.DONE
    assert run(tmp_path, "access", "add", "restic", "--folder", "a $(b)") == Exit.DONE
    said = capfd.readouterr().out
    assert "$env:RESTIC_REPOSITORY = 's3:http://127.0.0.1:4750/a $(b)'" in said
    for text in (said, UNATTENDED_ADVICE.text, unlock.EXPLANATION, OVERSTRAINED_HINT):
        assert not [word for word in ("export ", "systemd", "ulimit") if word in text]
    assert UNATTENDED_ADVICE.web == "Under Settings, let capsa unlock your keys."
