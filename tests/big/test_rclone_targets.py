"""Backup, loss of the computer and recovery by real commands, through real rclone to a WebDAV server on loopback."""

from __future__ import annotations

import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from tests.big.disks import MB, USER, compare
from tests.loopback import loopback_alone
from tests.webdav import SECRET, gateway_before, webdav_server

pytestmark = pytest.mark.big
LOCATION = "rclone:dav:my backups"


class Owner:
    """An ordinary user with a folder `docs`, and a remote."""

    def __init__(self, folder, dav, gateway):
        self.folder, self.dav, self.gateway = folder, dav, gateway
        self.environment = {**os.environ, **dav.environment, "HOME": str(folder), "CAPSA_HOME": str(folder / "home")}
        (folder / "words").write_text(self("init", "--name", "Ann", "--no-passphrase")["phrase"])
        (folder / "docs").mkdir()

    def start(self, *words):
        arguments = [sys.executable, "-B", "-m", "capsa", "--json", *map(str, words)]
        options = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True, "user": USER, "group": USER}
        return subprocess.Popen(arguments, env=self.environment, cwd=self.folder, **options)

    def __call__(self, *words, code=0):
        """Run a command, and return its last JSON document. `said` has all of its output."""
        with self.start(*words) as self.process:
            out, err = self.process.communicate()
        self.said = out + err
        assert self.process.returncode == code and SECRET not in self.said and "Traceback" not in err, self.said
        return json.loads(out.splitlines()[-1]) if out else {}

    def back_up(self, day, code=0):
        """Change the folder, keep a copy of it, and back it up."""
        (self.folder / "docs/note").write_text(f"day {day}")
        (self.folder / f"docs/film {day}").write_bytes(random.Random(day).randbytes(20 * MB))
        shutil.copytree(self.folder / "docs", self.folder / f"day {day}")
        self("backup", "docs", "--to", LOCATION, code=code)

    def check_recovery(self, day, source=LOCATION):
        """Lose the computer, and get that day's files back."""
        for name in ("home", "restored"):
            shutil.rmtree(self.folder / name, ignore_errors=True)
        self("recover", "--phrase-file", "words", "--no-passphrase", "--from", source)
        self("restore", "docs", "-o", "restored")
        compare(self.folder / f"day {day}", self.folder / "restored/docs")


@pytest.fixture
def ann():
    with (
        tempfile.TemporaryDirectory() as name,  # others cannot enter those of pytest
        loopback_alone(),
        webdav_server(Path(name, "server")) as dav,
        gateway_before(dav) as gateway,
    ):
        os.chown(name, USER, USER)
        yield Owner(Path(name), dav, gateway)


def test_a_lost_computer_is_recovered_from_the_remote_and_from_its_files(ann):
    ann.back_up(1)
    with ann.start("up", "--listen", "none", "--http", "off", "--lan", "off") as node:
        try:
            assert json.loads(node.stdout.readline())["event"] == "ready"
            ann.back_up(2)
            ann("target", "sync", "--check")
        finally:
            node.terminate()
        assert "Traceback" not in node.communicate()[1]
    ann.check_recovery(2)
    ann.check_recovery(2, ann.dav.files / "my backups")


@pytest.mark.parametrize(("status", "words"), [(507, "is full"), (401, "login"), (0, "lost its connection")])
def test_a_failed_update_names_its_cause_and_leaves_the_last_one_recoverable(ann, status, words):
    ann.back_up(1)
    ann.gateway.judge = lambda method, path: status if method == "PUT" and "/segments/" in path else None
    ann.back_up(2, code=1)
    assert words in ann.said
    ann.check_recovery(1)


@pytest.mark.parametrize(("folder", "continues"), [("segments", False), ("segments", True), ("states", True)])
def test_a_crash_that_leaves_a_truncated_file_does_no_harm(ann, folder, continues):
    def crash(method, path):
        if method != "PUT" or f"/{folder}/" not in path:
            return None
        ann.dav.change("PUT", path)
        ann.process.kill()
        return 201

    ann.back_up(1)
    ann.gateway.judge = crash
    ann.back_up(2, code=-9)
    ann.gateway.judge = lambda *_: None
    if continues:
        ann.back_up(3)
    ann.check_recovery(3 if continues else 1)
