"""The battery, whether the connection is metered, and keeping the computer awake."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from subprocess import DEVNULL, PIPE
from typing import Final, Protocol

from capsa.platform.processes import kill_group, start_group

if sys.platform == "win32":
    from capsa.platform.windows.machine import power as windows

_END_SECONDS: Final = 2.0
_ANSWER_SECONDS: Final = 3.0
_ATTRIBUTE_SIZE_MAX: Final = 64
_ATTRIBUTES: Final = "type present online status capacity energy_now energy_full charge_now charge_full"
_SYSTEM_BUS: Final = "unix:path=/run/dbus/system_bus_socket"
_MANAGER: Final = "org.freedesktop.NetworkManager"
_GET_METERED: Final = (
    f"call {_MANAGER} /org/freedesktop/NetworkManager org.freedesktop.DBus.Properties Get ss {_MANAGER} Metered"
)
_METERED: Final = (b"v u 1", b"v u 3")
"""NM_METERED_YES and NM_METERED_GUESS_YES, as `busctl` prints them. A phone's hotspot is usually a guess."""


class Sensors(Protocol):
    """Reports the battery level and whether the connection is metered. Methods return in seconds, and never raise."""

    async def battery_percent(self) -> float | None:
        """Return the remaining charge; None unless the computer is known to run on battery."""

    async def is_metered(self) -> bool:
        """Whether the connection is known to be metered."""


def system_sensors() -> Sensors:
    """Return this operating system's reader of the battery level, and of whether the connection is metered."""
    if sys.platform == "win32" or sys.platform == "darwin":
        return MacOrWindowsSensors()
    else:
        sysfs, bus = os.environ.get("SYSFS_PATH"), os.environ.get("DBUS_SYSTEM_BUS_ADDRESS")
        return LinuxSensors(Path(sysfs or "/sys"), bus or _SYSTEM_BUS)


@contextmanager
def stay_awake(reason: str) -> Iterator[None]:
    """Keep Windows or macOS from sleeping because the user is idle, if the system allows that.

    The screen still turns off, and a closed lid still suspends. The request ends with this process at the latest.
    """
    with ExitStack() as stack:
        with suppress(OSError):
            if sys.platform == "win32":
                stack.enter_context(windows.power_request(reason))
            elif sys.platform == "darwin":
                command = ("/usr/bin/caffeinate", "-i", "-w", str(os.getpid()))
                process = stack.enter_context(subprocess.Popen(command, stdin=DEVNULL, stdout=DEVNULL, stderr=DEVNULL))
                stack.callback(process.kill)
        yield


class LinuxSensors:
    """Reads the battery level from sysfs, and asks NetworkManager over D-Bus whether the connection is metered."""

    def __init__(self, sysfs: Path, bus: str, *, answer_seconds: float = _ANSWER_SECONDS) -> None:
        self._supplies = sysfs / "class" / "power_supply"
        self._bus = bus
        self._answer_seconds = answer_seconds

    async def battery_percent(self) -> float | None:
        with suppress(OSError):  # `TimeoutError` is an `OSError`, too.
            # Most servers list no power supply, so no thread is started for them.
            if any(self._supplies.iterdir()):
                return await asyncio.wait_for(asyncio.to_thread(self._read_level), self._answer_seconds)
        return None

    def _read_level(self) -> float | None:
        """Return the battery percentage. Peripherals such as a mouse are skipped, since reading them may block."""
        own = [supply for supply in self._supplies.iterdir() if _read(supply / "scope") != "Device"]
        return _battery_level([{name: _read(supply / name) for name in _ATTRIBUTES.split()} for supply in own])

    async def is_metered(self) -> bool:
        socket = self._bus.partition("unix:path=")[2].partition(",")[0]
        if (socket and not os.access(socket, os.F_OK)) or (program := shutil.which("busctl")) is None:
            return False
        # Without --auto-start=no, the question would start a NetworkManager that the owner has stopped.
        command = (program, f"--address={self._bus}", "--auto-start=no", *_GET_METERED.split())
        return (await _output_of(command, self._answer_seconds)).strip() in _METERED


class MacOrWindowsSensors:
    """Reads the battery level with psutil. Only Windows says whether a connection is metered."""

    async def battery_percent(self) -> float | None:
        import psutil

        # psutil raises `RuntimeError` if macOS does not answer. `TimeoutError` is an `OSError`.
        with suppress(OSError, RuntimeError):
            battery = await asyncio.wait_for(asyncio.to_thread(psutil.sensors_battery), _ANSWER_SECONDS)
            # Windows reports an unknown level as 255.
            if battery is not None and not battery.power_plugged and battery.percent <= 100:
                return float(battery.percent)
        return None

    async def is_metered(self) -> bool:
        if sys.platform == "win32":
            return await windows.is_metered()
        else:
            return False


async def _output_of(command: Sequence[str], seconds: float) -> bytes:
    """Return what a command prints; nothing if it cannot be run, or takes too long."""
    with suppress(OSError):  # `TimeoutError` is an `OSError`, too.
        process = await start_group(*command, stdin=DEVNULL, stdout=PIPE, stderr=DEVNULL)
        try:
            return (await asyncio.wait_for(process.communicate(), seconds))[0]
        finally:
            if process.returncode is None:
                kill_group(process)
                with suppress(TimeoutError):
                    await asyncio.wait_for(process.wait(), _END_SECONDS)
    return b""


def _read(path: Path) -> str:
    """Return the value of a sysfs attribute; empty if the driver lacks it or cannot read it now."""
    with suppress(OSError), path.open(encoding="ascii", errors="replace") as file:
        return file.read(_ATTRIBUTE_SIZE_MAX).strip()
    return ""


def _battery_level(supplies: Sequence[Mapping[str, str]]) -> float | None:
    """Return the percentage left in all batteries together; None unless the computer is known to run on them.

    Each supply is given by its attributes in Linux's sysfs (Documentation/ABI/testing/sysfs-class-power). A charger may
    have any type but `Battery`, and some USB-C chargers are not listed at all: then the batteries' status decides.
    """
    batteries = [one for one in supplies if one.get("type") == "Battery" and one.get("present") != "0"]
    states = {one.get("status") for one in batteries}
    has_charger = any(one.get("type") != "Battery" and _number(one, "online") for one in supplies)
    if has_charger or "Charging" in states or "Discharging" not in states:
        return None
    # Batteries are weighted by capacity, so that a small empty one beside a large full one does not count as low.
    for unit in ("energy", "charge"):
        pairs = [(_number(one, f"{unit}_now"), _number(one, f"{unit}_full")) for one in batteries]
        known = [(now, full) for now, full in pairs if now is not None and full]
        if len(known) == len(batteries):
            return 100 * sum(now for now, _ in known) / sum(full for _, full in known)
    levels = [level for one in batteries if (level := _number(one, "capacity")) is not None]
    return sum(levels) / len(levels) if len(levels) == len(batteries) else None


def _number(supply: Mapping[str, str], name: str) -> int | None:
    return int(text) if (text := supply.get(name, "")).isdecimal() else None
