"""Refuse to store what a host of the owner that still runs the previous release would misread."""

from __future__ import annotations

from capsa.client.link import ControlClient
from capsa.core.control.lifecycle import CheckExpiry
from capsa.core.members.features import OLDEST_SUPPORTED_RELEASE
from capsa.errors import RefusedError


async def check_hosts_upgraded(link: ControlClient, refusal: str, consequence: str) -> None:
    """Raise `RefusedError` if one of the owner's computers runs the previous release, and has not long been offline.

    The message begins with `refusal`, and ends with the `consequence`, which says what that release would do.
    """
    if (await link.ask(CheckExpiry())).outdated:
        raise RefusedError(
            f"{refusal} while a computer of this owner runs capsa {OLDEST_SUPPORTED_RELEASE}, which {consequence}. "
            "Upgrade or revoke that computer."
        )
