"""Ask the operating system whether the connection is metered, and how much charge the battery has left."""

from __future__ import annotations

from collections.abc import Callable

from capsa.core.pause import Conditions
from capsa.node.blocks.pause import MachineProbe
from capsa.platform.machine.drives import network_drives
from capsa.platform.machine.power import Sensors, system_sensors


def system_probe() -> MachineProbe:
    """Return a probe that reads this computer's battery level and whether its connection is metered."""
    return SensorProbe(system_sensors(), has_network_mounts)


def has_network_mounts() -> bool:
    """Whether a network share is mounted, or has a drive letter. No share is contacted for this."""
    # These imports are deferred to keep the memory use of an idle node low.
    from capsa.core.health.diagnosis.machine import NETWORK_FILE_SYSTEMS
    from capsa.platform.machine.mounts import read_mounts

    return bool(network_drives()) or any(mount.kind in NETWORK_FILE_SYSTEMS for mount in read_mounts())


class SensorProbe:
    """A `MachineProbe` that asks the operating system about the battery and metered connections."""

    def __init__(self, sensors: Sensors, has_network_mounts: Callable[[], bool] = lambda: False) -> None:
        self._sensors = sensors
        self._has_network_mounts = has_network_mounts

    async def conditions(self) -> Conditions:
        level, is_metered = await self._sensors.battery_percent(), await self._sensors.is_metered()
        return Conditions(is_metered, level, is_metered and self._has_network_mounts())
