"""Check a disk before it is used as a target, and acknowledge the bad sectors that parity has corrected on it."""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.advice import at_terminal
from capsa.api.home.connection import CommandContext
from capsa.api.targets.listing import ask_targets
from capsa.core.control.targets import AcknowledgeCorrections, SeenCorrections, TargetAddress, TargetLine
from capsa.core.health.fat32 import warn_of_fat32
from capsa.core.health.parity import check_corrections
from capsa.core.targets.layout import FOLDER
from capsa.errors import UsageError
from capsa.platform.machine.drives import is_on_fat
from capsa.platform.space import disk_space
from capsa.stores.targets.directory import in_own_thread

_ANSWER_SECONDS: Final = 20.0


def check_parity_choice(address: TargetAddress, parity: object) -> None:
    """Raise `UsageError` unless parity can be switched for the target at an address. None stands for no choice."""
    if parity is None:
        return
    if not isinstance(parity, bool):
        raise UsageError("parity must be True, False or None.")
    if not address.kind.has_parity:
        raise UsageError("Only a target in a folder can have parity.", at_terminal("Leave out --parity."))


async def warn_of_file_system(line: TargetLine, stored: int) -> tuple[str, ...]:
    """Warn if a target's file system keeps capsa from using the whole disk; `stored` bytes are to be copied there."""

    def examine() -> tuple[str, ...]:
        # The folder `capsa-target` itself is examined, because it may be a link to another disk.
        folder = Path(os.fsdecode(line.address.location), FOLDER)
        return warn_of_fat32(line.name, disk_size=disk_space(folder).size, stored=stored) if is_on_fat(folder) else ()

    if line.address.kind.is_path:
        with suppress(OSError, TimeoutError):
            async with asyncio.timeout(_ANSWER_SECONDS):
                return await in_own_thread(examine)
    return ()


async def acknowledge_bad_sectors(connection: CommandContext) -> list[str]:
    """End the warnings about the bad sectors and other damage so far, and return the names of their targets."""
    if lines := [line for line in await ask_targets(connection) if check_corrections([line])]:
        counts = tuple(SeenCorrections(line.id, line.parity.corrected, line.observed.damage) for line in lines)
        await connection.link.ask(AcknowledgeCorrections(counts))
    return [line.name for line in lines]
