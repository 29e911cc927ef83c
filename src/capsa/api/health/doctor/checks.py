"""Run all checks of `capsa doctor` in order."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from capsa.api.health.doctor import home_checks
from capsa.api.health.doctor.network_checks import Examination, check_network, inspect_process
from capsa.api.home.folder import FORMAT, DataDirectory, check_access, check_working_folders
from capsa.api.home.node_factory import default_listen
from capsa.api.home.settings import settings_or_defaults
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.health.diagnosis.home import Process, check_files, check_permissions, check_process, in_app_package
from capsa.core.health.diagnosis.machine import DiskFacts, check_capacity, check_clock, check_disk
from capsa.errors import CapsaError, HomeError
from capsa.platform.machine.app_data import place_in_package

_CLOCK: Final = "clock"


def check_is_home(root: Path) -> None:
    """Raise `HomeError` if the data directory is missing or has a newer format. A damaged one is accepted."""
    try:
        DataDirectory.open(root)
    except HomeError:
        if not DataDirectory.exists(root) or _is_newer(root):
            raise


def _is_newer(root: Path) -> bool:
    try:
        with (root / "home.json").open("rb") as file:
            return int(json.loads(file.read(64 * 1024))["format"]) > FORMAT
    except OSError, ValueError, TypeError, LookupError:
        return False


async def examine(root: Path, explain: Callable[[BaseException], CapsaError]) -> Examination:
    """Run all of the doctor's checks, and return their findings.

    If a check raises an exception, `explain` converts it to an error finding, and the other checks still run.
    """
    found = _Findings(explain)
    disk, process = DiskFacts(free=0, total=0), Process(held=False, answers=False)
    found.check("files", lambda: check_files(home_checks.look_at_files(root)))
    found.check("permissions", lambda: _permissions(root))
    if real := place_in_package(root):
        found.add(in_app_package(str(real)))
    found.check("identity", lambda: home_checks.check_identity(root))
    found.check("keys", lambda: home_checks.check_keys(root))
    found.check("settings", lambda: home_checks.check_settings(root))
    found.check("versions", home_checks.check_versions)
    found.check("limits", home_checks.check_limits)
    with found.checking("disk"):
        disk = home_checks.look_at_disk(root)
        found.add(check_disk(disk))
    with found.checking("node"):
        process = await inspect_process(DataDirectory.open(root))
        found.add(check_process(process))
    if not process.held:
        settings = settings_or_defaults(root)
        with found.checking("databases"):
            found.add(*home_checks.check_databases(root))
        for address in (default_listen(),) if settings.listen is None else settings.listen:
            with found.checking("port"):
                found.add(await home_checks.check_port(address, settings.tls))
        with found.checking("capacity"):
            used = home_checks.kept_size(root)
            found.add(check_capacity(capacity=settings.capacity, used=used, disk=None if settings.store else disk))
    else:
        with found.checking("port"):
            found.add(*await home_checks.check_plugins(settings_or_defaults(root).listen or ()))
    found.check(_CLOCK, lambda: check_clock(time.time(), newest_file=home_checks.newest_file(root)))
    if process.held and not process.answers:
        return Examination(found.all)
    if found.has_fatal_error:
        found.add(
            Finding(
                "network",
                Level.NOTE,
                "The network was not checked.",
                "Correct the errors of this data directory first.",
            )
        )
        return Examination(found.all)
    network = Examination([])
    with found.checking("network"):
        network = await check_network(root, disk)
        found.add(*network.findings)
    return Examination(found.all, network.health_status, network.is_standalone)


def _permissions(root: Path) -> Finding:
    check_access(root)
    check_working_folders(root)
    return check_permissions(home_checks.look_at_files(root))


class _Findings:
    """Collects the doctor's findings. A later clock finding replaces an earlier one, since it also compares peers."""

    def __init__(self, explain: Callable[[BaseException], CapsaError]) -> None:
        self.all: list[Finding] = []
        self._explain = explain

    def add(self, *findings: Finding) -> None:
        if any(each.name == _CLOCK for each in findings):
            self.all = [each for each in self.all if each.name != _CLOCK]
        self.all += findings

    def check(self, name: str, look: Callable[[], Finding]) -> None:
        with self.checking(name):
            self.add(look())

    @contextmanager
    def checking(self, name: str) -> Iterator[None]:
        try:
            yield
        except Exception as error:  # noqa: BLE001 - any error becomes a finding, so that the other checks still run
            explained = self._explain(error)
            self.add(Finding(name, Level.ERROR, explained.message, explained.advice))

    @property
    def has_fatal_error(self) -> bool:
        """Whether the data directory is so broken that no node should be started in it."""
        broken = {"files", "permissions", "identity", "state.db", "disk"}
        return any(each.level is Level.ERROR and each.name in broken for each in self.all)
