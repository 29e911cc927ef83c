"""What `make deb` and `make single-file` build, on a Debian that has no Python."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from tests.big.debian import REPOSITORY, SYSTEMD, Machine, make_debian
from tests.releases.capsas import until

pytestmark = pytest.mark.long


def test_packages_bring_all_that_a_node_needs(room: Path) -> None:
    """They store and fetch a file, run nodes as services, restart them after an upgrade, and leave homes alone."""
    subprocess.run(["make", "deb", "single-file"], cwd=REPOSITORY, check=True)
    debian = room / "debian"
    make_debian(debian, SYSTEMD)
    assert not list(debian.glob("usr/bin/python*"))
    [package] = (REPOSITORY / "dist").glob("capsa_*.deb")
    [file] = (REPOSITORY / "dist").glob("capsa-linux-*")
    shutil.copy(package, debian / "capsa.deb")
    shutil.copy(file, debian / "usr/local/bin/capsa-file")
    with Machine(debian) as machine:
        machine.run("dpkg --install /capsa.deb; useradd --create-home ann; useradd --create-home ben")
        assert "Exec=capsa web\n" in (debian / "usr/share/applications/capsa.desktop").read_text()
        assert (debian / "usr/share/icons/hicolor/scalable/apps/capsa.svg").exists()
        machine.run("loginctl enable-linger ann; loginctl enable-linger ben")
        programs = {"ann": "capsa", "ben": "capsa-file"}
        options = {"ann": "--listen 4747", "ben": "--listen 4750"}
        for user, capsa in programs.items():
            machine.run(f"{capsa} init --no-passphrase --copies 0; {capsa} service install -- {options[user]}", user)
            machine.run(f"echo {user} > file; {capsa} put file; {capsa} restart", user)
            assert "needs the package" not in machine.run(f"{capsa} lock --keychain 2>&1 || true", user)

        machine.run("dpkg --install /capsa.deb")
        for user in programs:  # the upgrade does not wait for the restarts
            until(lambda user=user: "capsa" not in machine.run("systemctl --user list-jobs", user), "the restart")
        programs_run = machine.run("readlink /proc/[0-9]*/exe || true").splitlines()
        assert "/usr/lib/capsa/capsa" in programs_run
        assert not [path for path in programs_run if path.endswith("(deleted)")]
        for user, capsa in programs.items():
            assert machine.run(f"{capsa} get file -o -", user) == f"{user}\n"

        machine.run("dpkg --remove capsa")
        assert "/usr/lib/capsa/capsa" not in machine.run("readlink /proc/[0-9]*/exe || true")
        assert not (debian / "usr/lib/capsa").exists()
        assert (debian / "home/ann/.local/share/capsa/capsa.toml").exists()
        assert '"running": true' in machine.run("capsa-file --json status", "ben")
