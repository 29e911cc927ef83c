"""A real Secret Service, in a session of its own: a node that starts with locked keys stores a folder all the same."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

import capsa

pytestmark = pytest.mark.big

SESSION = """
import json, os, subprocess, sys
from pathlib import Path
from capsa.frontends.cli.demo.processes import NodeProcess, run
from tests.frontends.cli.networks import until

home, secret = Path(sys.argv[1]), sys.argv[2]
subprocess.run(["gnome-keyring-daemon", "--unlock", "--components=secrets"], input=b"login", check=True,
               stdout=subprocess.DEVNULL)

def last() -> str | None:
    return run(home, "status").last["kept"][0]["last"]

def node() -> NodeProcess:
    return NodeProcess.started(home, "--listen", "none", "--http", "off", environment={})

with node():
    assert not run(home, "unlock", "--keychain", "--passphrase-file", secret).code
(home / "kept.json").unlink(missing_ok=True)
with node():
    assert run(home, "status").last["keys"] == "locked"
    until(last)
    assert not run(home, "lock", "--keychain").code
(home / "kept.json").unlink()
with node():
    until(lambda: run(home, "status").last["kept"][0]["problem"])
    print(json.dumps(run(home, "status").last["reasons"]))
"""


def test_a_node_takes_its_owners_keys_from_the_keychain_until_it_is_told_not_to(tmp_path: Path) -> None:
    home, photos, secret = tmp_path / "ann", tmp_path / "photos", tmp_path / "secret"
    capsa.create_home(home, name="Ann", copies=0, passphrase="correct horse")
    photos.mkdir()
    secret.write_text("correct horse")
    secret.chmod(0o600)
    (home / "capsa.toml").write_text(f'[[keep]]\nfolder = "{photos}"\n')
    ours = {name: value for name, value in os.environ.items() if not name.startswith(("CAPSA_", "DBUS_", "XDG_"))}
    done = subprocess.run(
        ["dbus-run-session", "--", sys.executable, "-c", SESSION, str(home), str(secret)],
        env={**ours, "HOME": str(tmp_path), "XDG_RUNTIME_DIR": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert any("unlock" in reason for reason in json.loads(done.stdout.splitlines()[-1]))
