"""Stand-ins for what a laptop reports: a probe, a sysfs folder, and a `busctl` that answers for NetworkManager."""

from __future__ import annotations

from pathlib import Path

from capsa.core.pause import Conditions

METERED = Conditions(is_metered=True)


class Laptop:
    """A `MachineProbe` that reports what a test has set."""

    def __init__(self, reports: Conditions | None = None) -> None:
        self.reports = reports or Conditions()

    async def conditions(self) -> Conditions:
        return self.reports


def battery(capacity: object, status: str = "Discharging", **more: object) -> dict[str, object]:
    return {"type": "Battery", "status": status, "capacity": capacity, **more}


def write_supplies(sysfs: Path, **supplies: dict[str, object]) -> Path:
    """Write power supplies as the kernel shows them."""
    for name, attributes in supplies.items():
        (folder := sysfs / "class" / "power_supply" / name).mkdir(parents=True, exist_ok=True)
        for attribute, value in attributes.items():
            (folder / attribute).write_text(f"{value}\n")
    return sysfs


def write_busctl(folder: Path, script: str) -> str:
    """Write a `busctl` that notes its arguments and runs a script; return the address of its pretended bus."""
    (folder / "busctl").write_text(f'#!/bin/sh\necho "$@" > "{folder}/asked"\n{script}\n')
    (folder / "busctl").chmod(0o700)
    (folder / "bus").touch()
    return f"unix:path={folder}/bus"
