"""Read and change the settings that the web UI offers. Changes apply immediately, and are saved."""

from __future__ import annotations

import asyncio
from datetime import datetime
from pathlib import Path
from typing import Annotated, Final, TypeAlias
from urllib.parse import urlsplit

from msgspec import Meta, Struct

from capsa.api.desktop.passphrase import Place, offered_place, used_place
from capsa.api.health.alerts import last_failure
from capsa.api.home.addresses import check_alert_url, check_ntfy_url
from capsa.api.home.adjustments import adjust_node, ask_pause
from capsa.api.home.connection import CommandContext
from capsa.api.home.router import allow_router
from capsa.api.home.settings import HomeSettings, read_settings, write_settings
from capsa.api.keystore.unlock import read_keys_state
from capsa.api.members.choices import rename_computer
from capsa.api.members.network import ask_balance
from capsa.api.results import moment_if
from capsa.core.control.adjustments import PAUSE_SECONDS_MAX, Percent
from capsa.core.health.alerts import Service
from capsa.core.pause import PauseReason
from capsa.core.text.quantities import SIZE_MAX, check_rate_limit
from capsa.errors import NoSpaceError
from capsa.platform.space import available_space
from capsa.platform.status import path_exists

Size: TypeAlias = Annotated[int, Meta(ge=0, le=SIZE_MAX)]
_GIGABYTE: Final = 10**9


class AlertService(Struct, frozen=True):
    """The state of an alert service (ntfy or a healthcheck), without its secret URL."""

    server: str | None = None
    """The host name in the URL; None if the service is not configured."""
    failure: str | None = None
    """Why the last delivery failed; None if it did not."""


class Preferences(Struct, frozen=True):
    """This computer's settings, as the web UI shows them."""

    name: str
    """This computer's name."""
    capacity: int
    """The bytes that this computer offers to other members."""
    used: int
    """The bytes that other members use on this computer."""
    free: int
    """The free bytes on the disk."""
    limit_upload: int
    """The upload limit in bytes per second; 0 means no limit."""
    paused_until: datetime | None
    passphrase: bool
    """Whether the keys are protected by a passphrase."""
    place: Place | None
    """Where the node gets the secret to unlock the keys unattended; None if it cannot."""
    offered_place: Place
    """The best place on this computer for the secret that unlocks the keys unattended."""
    in_bucket: bool = False
    """Whether the node stores its blocks in a bucket, so that the free disk space does not limit its capacity."""
    pause_reason: PauseReason | None = None
    """Why the node has paused by itself."""
    pause_on_metered: bool = False
    pause_on_battery: int = 0
    """The battery level in percent below which the node pauses; 0 for never."""
    ntfy: AlertService = AlertService()
    healthcheck: AlertService = AlertService()


class NewPreferences(Struct, frozen=True):
    """A request to change settings. Fields that are None stay unchanged."""

    name: str | None = None
    capacity: Size | None = None
    limit_upload: Size | None = None
    pause: Annotated[int, Meta(ge=0, le=int(PAUSE_SECONDS_MAX))] | None = None
    """For how many seconds from now to stop sending copies. 0 ends a pause, including an automatic one."""
    pause_on_metered: bool | None = None
    pause_on_battery: Percent | None = None
    ntfy_url: str | None = None
    """The secret URL of the ntfy topic for alerts, which is never sent back. An empty string removes it."""
    healthcheck_url: str | None = None
    """The secret URL for healthcheck pings, which is never sent back. An empty string removes it."""

    def __repr__(self) -> str:
        return "NewPreferences()"


async def read_preferences(connection: CommandContext) -> Preferences:
    """Return the settings; the keys may be locked."""
    home, sealed = connection.home, (await read_keys_state(connection)).passphrase
    settings, pause = read_settings(home.root), await ask_pause(connection)
    return Preferences(
        (await connection.roster()).device_name(home.node) or home.name,
        settings.capacity or 0,
        (await ask_balance(connection)).kept_for,
        free_space(home.root),
        settings.limit_upload or 0,
        moment_if(pause.paused_until),
        sealed,
        await asyncio.to_thread(used_place, home) if sealed else None,
        await asyncio.to_thread(offered_place) if sealed else "file",
        bool(settings.store),
        None if pause.spares_backups else pause.pause_reason,
        pause.pause_on_metered,
        pause.pause_on_battery,
        _describe_service(home.root, Service.NTFY, settings.ntfy_url),
        _describe_service(home.root, Service.HEALTHCHECK, settings.healthcheck_url),
    )


def _describe_service(root: Path, service: Service, url: str | None) -> AlertService:
    return AlertService(urlsplit(url or "").hostname, last_failure(root, service) or None)


async def change_preferences(connection: CommandContext, new: NewPreferences) -> None:
    """Apply and save settings. Only renaming the computer needs unlocked keys.

    Invalid values raise `UsageError` before anything is changed.
    """
    limit = new.limit_upload and check_rate_limit(new.limit_upload)
    ntfy_url = new.ntfy_url and check_ntfy_url(new.ntfy_url)
    healthcheck_url = new.healthcheck_url and check_alert_url(new.healthcheck_url)
    if new.name is not None:
        await rename_computer(connection, new.name.strip())
    await adjust_node(
        connection,
        capacity=new.capacity,
        limit_upload=limit,
        pause_seconds=new.pause,
        pause_on_metered=new.pause_on_metered,
        pause_on_battery=new.pause_on_battery,
    )
    settings = HomeSettings(
        capacity=new.capacity,
        limit_upload=limit,
        pause_on_metered=new.pause_on_metered,
        pause_on_battery=new.pause_on_battery,
        ntfy_url=ntfy_url,
        healthcheck_url=healthcheck_url,
    )
    try:
        write_settings(connection.home.root, settings)
    except NoSpaceError as error:
        # A full disk is a likely reason to reduce the space for others, so say that the change is in effect.
        # Alert URLs are read only from the settings file, so changing them has had no effect.
        if ntfy_url is not None or healthcheck_url is not None:
            raise
        raise NoSpaceError(error.message, "The change applies until capsa restarts.") from None


def free_space(root: Path) -> int:
    """Return the free bytes on the disk of a data directory, which need not exist yet."""
    return available_space(next(path for path in (root, *root.absolute().parents) if path_exists(path))).free


def suggest_capacity(free: int) -> int:
    """Suggest how many bytes to offer to others: a third of the free space, which leaves space for own backups.

    The result is rounded down to whole gigabytes.
    """
    return max(1, free // 3 // _GIGABYTE) * _GIGABYTE


def set_up(root: Path, capacity: int | None, *, map_port: bool) -> None:
    """Save the capacity and the port forwarding choice from the first setup, before the node starts. This blocks."""
    write_settings(root, HomeSettings(capacity=capacity))
    if map_port:
        allow_router(root)
