"""A Debian of its own, which boots with systemd in a container; making one needs root, and Debian's packages."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Iterable
from pathlib import Path
from types import TracebackType
from typing import Final, Self

import pytest

SOURCES: Final = ("sources.list", "sources.list.d/debian.sources")
SYSTEMD: Final = ("systemd-sysv", "dbus", "libpam-systemd")
REBOOT: Final = 133
"""The exit code of systemd-nspawn when the system within wants to start anew."""
CGROUPS: Final = Path("/sys/fs/cgroup")
REPOSITORY: Final = Path(__file__).parents[2]
PATIENCE_SECONDS: Final = 180.0
BOOT: Final = """
mount -t tmpfs tmpfs /run  # systemd-nspawn refuses one that is a folder of the disk, as it is in many containers
for cgroup in $CGROUPS; do echo $$ > "$cgroup/cgroup.procs"; done
exec systemd-nspawn --quiet --directory="$0" --boot --notify-ready=yes --private-network --register=no --keep-unit \\
    --console=read-only "$@"
"""


def make_debian(root: Path, packages: Iterable[str]) -> None:
    """Install the Debian that runs here anew, from where this machine gets its packages, with few others.

    Skips the test where that, or booting it, is not possible.
    """
    missing = [name for name in ("mmdebstrap", "systemd-nspawn") if shutil.which(name) is None]
    if os.geteuid() != 0 or missing:
        pytest.skip(f"a Debian is made and booted by root, with mmdebstrap and systemd-container; missing: {missing}")
    codename = subprocess.run(
        ["sh", "-c", ". /etc/os-release && echo $VERSION_CODENAME"], check=True, capture_output=True, text=True
    ).stdout.strip()
    sources = [str(file) for name in SOURCES if (file := Path("/etc/apt", name)).exists()]
    unneeded = [f"--dpkgopt=path-exclude=/usr/share/{each}/*" for each in ("doc", "locale")]
    options = ["--quiet", "--variant=essential", "--dpkgopt=force-unsafe-io", *unneeded]
    subprocess.run(["mmdebstrap", *options, f"--include={','.join(packages)}", codename, root, *sources], check=True)


class Machine:
    """A computer that runs such a Debian. It has a network of its own, and this repository at its usual place."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._log = root.with_name(f"{root.name}.log")
        # systemd-nspawn makes the container's cgroups below its own.
        kinds = [path for path in (CGROUPS / "systemd", CGROUPS / "unified") if path.is_dir()] or [CGROUPS]
        self._cgroups = [kind / f"capsa-{os.getpid()}" for kind in kinds]
        self._leader = 0

    def __enter__(self) -> Self:
        for cgroup in self._cgroups:
            cgroup.mkdir()
        self._boot()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        os.kill(self._leader, signal.SIGKILL)  # the first process of its namespace: all others end with it
        self._process.wait()
        for cgroup in self._cgroups:
            for folder, _, _ in os.walk(cgroup, topdown=False):
                Path(folder).rmdir()

    def reboot(self) -> None:
        """Restart the system in order, and wait until all of its services have started."""
        os.kill(self._leader, signal.SIGRTMIN + 5)  # as systemd(1) has it
        assert self._process.wait(PATIENCE_SECONDS) == REBOOT, self._log.read_text()
        self._boot()

    def run(self, script: str, user: str = "root") -> str:
        """Run a script in a new session of a user, and return what it printed; it must succeed."""
        done = subprocess.run(
            [
                *("nsenter", f"--target={self._leader}", "--all", "env", "-i", "TERM=dumb", "PATH=/usr/sbin:/usr/bin"),
                *("runuser", "--login", user, "--command", f"set -e; PATH=$PATH:{REPOSITORY}/.venv/bin; {script}"),
            ],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=PATIENCE_SECONDS,
            check=False,
        )
        assert done.returncode == 0, f"{script}: {done.stdout}"
        return done.stdout

    def _boot(self) -> None:
        """Start the system, and wait until all of its services have started."""
        places = {str(REPOSITORY), sys.base_prefix} - {"/usr"}
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notices, self._log.open("ab") as log:
            notices.bind("")
            notices.settimeout(PATIENCE_SECONDS)
            binds = [f"--bind-ro={place}" for place in places]
            self._process = subprocess.Popen(
                ["unshare", "--mount", "sh", "-euc", BOOT, str(self._root), *binds],
                env={
                    "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
                    "CGROUPS": " ".join(map(str, self._cgroups)),
                    "NOTIFY_SOCKET": notices.getsockname().decode().replace("\0", "@"),
                },
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
            said: dict[str, str] = {}
            while "READY" not in said:
                said |= dict(line.partition("=")[::2] for line in notices.recv(4096).decode().splitlines())
            self._leader = int(said["X_NSPAWN_LEADER_PID"])
