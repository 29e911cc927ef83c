"""Syncthing: five devices share two folders. The fifth has them paused, and resumes one to fetch its files."""

from __future__ import annotations

import re
import secrets
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from html import escape
from pathlib import Path
from typing import Any

from benchmarks.ground import files_of
from benchmarks.peers import over_http
from benchmarks.peers.daemons import Daemons, daemons, free_ports
from benchmarks.peers.peer import COPIES, Facts, NotOfferedError, Peer
from benchmarks.peers.timing import sync, timed
from benchmarks.peers.tools import Package, Program, from_conda_forge
from benchmarks.processes import Cpu, Finished

_FOLDERS = ("large", "small")
_RESUME = '{"paused": false, "fsWatcherEnabled": false, "pullerDelayS": 0}'
"""Repeats our settings, since a PATCH resets those that it leaves out."""


@dataclass(frozen=True, slots=True)
class Device:
    """A device, its port for other devices, and the port and key of its REST API."""

    home: Path
    id: str
    port: int
    api_port: int
    api_key: str = field(default_factory=secrets.token_hex, repr=False)

    def ask(self, path: str, method: str = "GET", body: str | None = None) -> Any:
        """Return the API's answer, which is empty while the device starts."""
        url = f"http://127.0.0.1:{self.api_port}/rest/{path}"
        return over_http.ask(url, {"X-API-Key": self.api_key}, method, body) or {}

    def has(self, folder: str, files: int) -> bool:
        """Whether it has that many files in a folder, and nothing left to do there."""
        status = self.ask(f"db/status?folder={folder}")
        return (status.get("state"), status.get("localFiles")) == ("idle", files)

    def sees_all(self) -> bool:
        """Whether it is connected to all other devices."""
        connections = self.ask("system/connections").get("connections", {})
        return len([one for one in connections.values() if one["connected"]]) == COPIES


@dataclass(frozen=True, slots=True)
class _Devices:
    daemons: Daemons
    holders: Sequence[Device]
    fetcher: Device

    @property
    def cpu(self) -> Cpu:
        return self.daemons.cpu

    def put(self, source: Path) -> Finished:
        folder, paths = _FOLDERS[source.is_dir()], files_of(source)
        first, *others = self.holders

        def work() -> list[str]:
            for copy in [shutil.copyfile(path, first.home / folder / path.name) for path in paths]:
                sync(copy)
            first.ask(f"db/scan?folder={folder}", "POST")
            self.daemons.wait(lambda: all(device.has(folder, len(paths)) for device in others))
            return [path.name for path in paths]

        return timed(work)

    def get(self, put: Finished, target: Path) -> Finished:
        folder, names = _FOLDERS[target.is_dir()], put.lines[-1]["result"]

        def work() -> None:
            self.fetcher.ask(f"config/folders/{folder}", "PATCH", _RESUME)
            self.daemons.wait(lambda: self.fetcher.has(folder, len(names)))

        done = timed(work)
        for name in names:
            (target / name if target.is_dir() else target).hardlink_to(self.fetcher.home / folder / name)
        return done

    def get_range(self, put: Finished, start: int, stop: int, target: Path) -> Finished:
        raise NotOfferedError


def configuration(own: Device, devices: Sequence[Device], version: str) -> str:
    """Return the `config.xml` of a device that talks only to `devices`, on loopback; `version` is the format's."""
    known = "".join(f'<device id="{one.id}"><address>tcp://127.0.0.1:{one.port}</address></device>' for one in devices)
    members = "".join(f'<device id="{one.id}"/>' for one in devices)
    folders = "".join(
        f"""<folder id="{name}" path="{escape(str(own.home / name))}" fsWatcherEnabled="false">
            {members}<paused>{str(own == devices[-1]).lower()}</paused><pullerDelayS>0</pullerDelayS>
        </folder>"""
        for name in _FOLDERS
    )
    return f"""<configuration version="{version}">
        {folders}{known}
        <gui enabled="true"><address>127.0.0.1:{own.api_port}</address><apikey>{own.api_key}</apikey></gui>
        <options>
            <listenAddress>tcp://127.0.0.1:{own.port}</listenAddress>
            <globalAnnounceEnabled>false</globalAnnounceEnabled>
            <localAnnounceEnabled>false</localAnnounceEnabled>
            <relaysEnabled>false</relaysEnabled>
            <natEnabled>false</natEnabled>
            <crashReportingEnabled>false</crashReportingEnabled>
            <urAccepted>-1</urAccepted>
            <autoUpgradeIntervalH>0</autoUpgradeIntervalH>
            <setLowPriority>false</setLowPriority>
        </options>
    </configuration>"""


@contextmanager
def _run(syncthing: Program, folder: Path) -> Iterator[_Devices]:
    # Probing for free ports would listen on all interfaces.
    no_probing = "--skip-port-probing" if syncthing.version.startswith("1.") else "--no-port-probing"
    ports = free_ports(2 * (COPIES + 1))
    devices = []
    for number in range(COPIES + 1):
        home = folder / f"device{number}"
        syncthing.run("generate", f"--home={home}", no_probing)
        generated = (home / "config.xml").read_text()
        [version] = re.findall(r'<configuration version="(\d+)"', generated)
        devices.append(Device(home, re.findall(r'<device id="(.+?)"', generated)[0], ports.pop(), ports.pop()))
    with daemons(folder) as running:
        for device in devices:
            (device.home / "config.xml").write_text(configuration(device, devices, version))
            serve = (syncthing.path, "serve", f"--home={device.home}", "--no-browser", "--no-upgrade")
            # Without STMONITORED a child process does the work, which would be neither counted nor ended.
            running.start(device.home.name, ("env", "STMONITORED=yes", *serve))
        *holders, fetcher = devices
        running.wait(lambda: all(device.sees_all() for device in devices))
        running.wait(lambda: all(device.has(name, 0) for device in holders for name in _FOLDERS))
        yield _Devices(running, holders, fetcher)


SYNCTHING = Peer(
    facts=Facts(
        name="Syncthing",
        copies=COPIES,
        encrypted=False,
        synced="yes",
        settings=(
            "files are copied into the folder of one device, which is told to scan, and three pull them; a fifth"
            " resumes the folder to fetch; no watcher, no delay before pulling, normal priority; it cannot read a part"
        ),
    ),
    obtain=Package("syncthing", "2.0.15", "syncthing", from_conda_forge).obtain,
    run=_run,
)
