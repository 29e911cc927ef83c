"""Take over the alert URLs of a lost computer, from the record of its settings."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final
from urllib.parse import urlsplit

from capsa.api.home.addresses import check_alert_url, check_ntfy_url
from capsa.api.home.connection import CommandContext
from capsa.api.home.settings import HomeSettings, read_settings, write_settings
from capsa.client.snapshots.settings import read_settings_records
from capsa.core.backup.records import AlertUrls
from capsa.core.ids import NodeId
from capsa.errors import CapsaError, UsageError
from capsa.runtime import Lane
from capsa.suppression import suppress_and_log

_WHERE: Final = "in capsa.toml or in the web UI's settings"


async def restore_alert_urls(connection: CommandContext, lost: NodeId) -> tuple[str, ...]:
    """Set the alert URLs of a lost computer that are not set here; return sentences that tell the owner the outcome."""
    root = connection.home.root
    with suppress_and_log(CapsaError, reason="The owner is told to set the alert URLs again."):
        records = await read_settings_records(connection.link, await connection.contents(), frozenset({lost}))
        if lost in records:
            here = await connection.workers.run(Lane.DISK, read_settings, root)
            stored = records[lost].alerts or AlertUrls()
            ntfy, of_ntfy = _choose("ntfy_url", here.ntfy_url, stored.ntfy, check_ntfy_url)
            ping, of_ping = _choose("healthcheck_url", here.healthcheck_url, stored.healthcheck, check_alert_url)
            if ntfy or ping:
                restored = HomeSettings(ntfy_url=ntfy, healthcheck_url=ping)
                await connection.workers.run(Lane.DISK, write_settings, root, restored)
            return tuple(filter(None, (of_ntfy, of_ping)))
    return (f"If the lost computer had alert URLs, set them again {_WHERE}.",)


def _choose(name: str, own: str | None, stored: str, check: Callable[[str], str]) -> tuple[str | None, str]:
    """Return the URL to set, if any, and a sentence for the owner that shows only the URL's host.

    A thief of the keys may have written the record. Without a trusted certificate, its URL could direct this node's
    requests at any service in the local network, so only HTTPS is accepted.
    """
    if own or not stored:
        return None, ""
    with suppress(UsageError):
        if (parts := urlsplit(url := check(stored))).scheme == "https":
            advice = "If the lost computer was stolen, replace it with a new URL."
            return url, f"The setting {name} is restored, with a URL at {parts.hostname}. {advice}"
    return None, f"The setting {name} is not restored, because it is not an https:// URL. Set it again {_WHERE}."
