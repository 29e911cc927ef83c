"""Routes for the web UI's health banner, and for the suggested fixes that its buttons run."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final

from msgspec import Struct

from capsa.advice import Remedy
from capsa.api.health.acknowledgement import acknowledge
from capsa.api.health.warnings import Topic
from capsa.api.snapshots.late import find_late_backups
from capsa.api.snapshots.listing import find_snapshots
from capsa.api.targets.listing import ask_targets
from capsa.core.health.files import Safety
from capsa.errors import BusyError, RefusedError, UsageError
from capsa.frontends.http.buttons import Button, buttons_of
from capsa.frontends.http.operations import Call, Routes
from capsa.frontends.http.routes.targets import begin_sync

_TOPICS: Final = {
    "--lost-catalogs": Topic.LOST_CATALOGS,
    "--unreadable-records": Topic.UNREADABLE_RECORDS,
    "--bad-sectors": Topic.BAD_SECTORS,
}

routes = Routes()


class BannerMessage(Struct, frozen=True):
    """One message of the web UI's health banner, with its advice and the buttons for following that advice."""

    text: str
    buttons: tuple[Button, ...]


class Banner(Struct, frozen=True):
    """The health status as the web UI shows it on every page."""

    safety: Safety
    messages: tuple[BannerMessage, ...]
    """The current problems, the worst first. If there are none, a message says where the files are stored."""
    drilled: datetime | None
    """When a test restore (drill) last passed."""


class ChosenRemedy(Struct, frozen=True):
    """A request to run the suggested fix of a button in the health banner."""

    remedy: Remedy
    """The fix to run, exactly as the banner's button gives it."""
    confirmed: tuple[str, ...] = ()
    """The warnings in `to_confirm` of the previous response, once the user has confirmed them."""


class RemedyOutcome(Struct, frozen=True):
    """The response to running a suggested fix: warnings to confirm first, or a link to the fix's progress."""

    to_confirm: tuple[str, ...] = ()
    """The warnings that the fix would clear, which the user must confirm. If there are any, nothing was done yet."""
    link: str = ""
    """The view that shows the progress of the work that has begun."""


class _UnconfirmedError(Exception):
    """Stops an acknowledgement; its arguments are the warnings that the user must see first."""


@routes.add("GET", "/api/v1/health/banner")
async def get_banner(call: Call) -> Banner:
    """Return the health status as messages with buttons."""
    health = await call.client.health()
    messages = [
        BannerMessage((notice.message + notice.advice).web, buttons_of(notice.advice, may_act=call.is_local))
        for notice in health.notices
    ]
    return Banner(health.safety, tuple(messages), health.drilled)


@routes.add("POST", "/api/v1/local/remedies", local=True)
async def follow_remedy(call: Call, body: ChosenRemedy) -> RemedyOutcome:
    """Carry out the remedy of one of the banner's buttons.

    An acknowledgement first returns the warnings as `to_confirm`, and takes effect when they are sent back as
    `confirmed`.
    """
    match body.remedy.words:
        case ["acknowledge", folder] if folder in body.remedy.placeholders:
            return await _acknowledge_late_backups(call, body.confirmed)
        case ["target", "sync"]:
            return await _sync_targets(call, check=False)
        case ["target", "sync", "--check", *_]:
            return await _sync_targets(call, check=True)
        case ["acknowledge"]:
            return await _acknowledge(call, Topic.CHANGES, "", body.confirmed)
        case ["acknowledge", option] if option in _TOPICS:
            return await _acknowledge(call, _TOPICS[option], "", body.confirmed)
        case ["acknowledge", "--attributes", folder] | ["acknowledge", "--attributes", "--", folder]:
            return await _acknowledge(call, Topic.ATTRIBUTES, folder, body.confirmed)
        case ["acknowledge", folder] | ["acknowledge", "--", folder]:
            return await _acknowledge(call, Topic.CHANGES, folder, body.confirmed)
    raise UsageError("The web UI cannot carry out this remedy.")


async def _sync_targets(call: Call, *, check: bool) -> RemedyOutcome:
    """Start updating every backup target that is not unplugged. With `check`, verify all their data first."""
    targets = await ask_targets(await call.connection(keys=False), look=True)
    if not (available := [target for target in targets if not target.is_unplugged]):
        raise RefusedError("No backup disk is plugged in.", "Plug one in, and try again.")
    for target in available:
        # A target that already has a running job is skipped.
        with suppress(BusyError):
            begin_sync(call, target.id, check=check)
    return RemedyOutcome(link="#/backups/")


async def _acknowledge_late_backups(call: Call, confirmed: Collection[str]) -> RemedyOutcome:
    """Clear the warnings of the first folder that has a late backup.

    That is a replaced computer's backup which arrived after an earlier one was restored.

    The health status is made without the keys, so its remedy has a placeholder instead of that folder's name.
    """
    connection = await call.connection()
    if not (late := await find_late_backups(connection, await find_snapshots(connection))):
        return RemedyOutcome()
    return await _acknowledge(call, Topic.CHANGES, late[0].prefix, confirmed)


async def _acknowledge(call: Call, topic: Topic, folder: str, confirmed: Collection[str]) -> RemedyOutcome:
    """Clear a topic's warnings if the user has confirmed them all; otherwise return them for confirmation."""

    async def confirm(lines: Sequence[str]) -> None:
        if not set(confirmed).issuperset(lines):
            raise _UnconfirmedError(*lines)

    try:
        await acknowledge(await call.connection(), folder, topics=[topic], confirm=confirm)
    except _UnconfirmedError as unconfirmed:
        return RemedyOutcome(to_confirm=unconfirmed.args)
    return RemedyOutcome()
