"""Defining, finding, starting and stopping the operating system's service for a data directory's node."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from capsa.api.home.folder import DataDirectory, default_home
from capsa.api.home.running_node import stop_node, wait_for_node
from capsa.errors import CapsaError, HomeInUseError
from capsa.platform.programs import python_command
from capsa.platform.services.managers import Manager, manager_of, service_user
from capsa.platform.services.unit_files import Service
from capsa.platform.status import path_exists
from capsa.suppression import log_suppressed, suppress_and_log

_DIGITS: Final = 8
_FIRST_START_SECONDS: Final = 120.0
"""The timeout for a service's node to start.

It is long because after an installation, Python compiles every module, and a virus scanner may read each of them.
"""


def service_of(root: Path, options: Sequence[str] = (), *, system: bool = False) -> Service:
    """Return the definition of a service that runs `capsa up` with these options. The data directory need not exist."""
    # With -P, Python does not import modules from the folder in which the service happens to start.
    command = tuple(python_command("capsa", "--home", str(root), "up", *options))
    name = "capsa" if not system and _is_default_home(root) else f"capsa-{_digest(root)}"
    return Service(name, root, command, service_user(root) if system else "")


def installed_service(root: Path, *, system: bool = False) -> Manager | None:
    """Return the manager of a data directory's installed service, or None.

    A user service is preferred to a system service. With `system`, only a system service counts.
    """
    managers = (manager_of(service_of(root, system=each)) for each in ((True,) if system else (False, True)))
    return next((manager for manager in managers if path_exists(manager.file)), None)


def can_be_installed(root: Path) -> bool:
    """Whether this computer has a service manager in which this user can install the node's service."""
    try:
        manager_of(service_of(root)).check_runs()
    except CapsaError as error:
        log_suppressed(error, reason="The result says that no service can be installed.")
        return False
    return True


def may_change(manager: Manager) -> bool:
    """Whether this user may start and end a service."""
    return os.access(manager.file.parent, os.W_OK)


async def start_service(root: Path, manager: Manager, on_silent: Callable[[HomeInUseError], None]) -> None:
    """Start or restart a data directory's service. A node that was started manually is stopped first."""
    if not manager.state().running:
        await stop_node(root, on_silent)
    elif not manager.controls_node:
        await stop_service(root, manager, on_silent)
    manager.start()
    if not manager.controls_node:
        try:
            await wait_for_node(root, on_silent, seconds=_FIRST_START_SECONDS)
        except HomeInUseError as error:
            raise HomeInUseError(error.message, f"See {manager.log}.") from None


async def stop_service(root: Path, manager: Manager, on_silent: Callable[[HomeInUseError], None]) -> bool:
    """Stop a service, and wait until it has ended; return whether anything ran. The data directory may be gone."""
    was_running = manager.state().running
    if not manager.controls_node and DataDirectory.exists(root):
        with suppress_and_log(CapsaError, reason="The service manager terminates a node that does not answer."):
            was_running |= await stop_node(root, on_silent)
    manager.stop()
    return was_running


async def restart_service(root: Path, manager: Manager, on_silent: Callable[[HomeInUseError], None]) -> None:
    """Restart a data directory's service, and wait until its node answers."""
    await start_service(root, manager, on_silent)
    await wait_for_node(root, on_silent)


def _is_default_home(root: Path) -> bool:
    """Whether a path is this user's default data directory."""
    try:
        return root == default_home()
    except RuntimeError:
        # A user without a home directory has no default data directory.
        return False


def _digest(root: Path) -> str:
    """Return a short hash of a data directory's path, which makes its service's name unique.

    Only the path is used, so that the service can still be found after the directory has been deleted.
    """
    return hashlib.sha256(os.fsencode(root)).hexdigest()[:_DIGITS]
