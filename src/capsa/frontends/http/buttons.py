"""Turn the remedies of a piece of advice into the buttons and links that the web UI shows beside its text."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.advice import Advice, Remedy


class Button(Struct, frozen=True):
    """A remedy in the web UI. It either leads to a `link`, or carries out a `remedy`."""

    label: str
    link: str = ""
    """The address of the view in which the user does what is advised, such as `#/backups/`."""
    remedy: Remedy | None = None
    """The action to send to `POST /api/v1/local/remedies`."""


LINKS: Final = {
    "backup": Button("Open Backups", "#/backups/"),
    "bin restore": Button("Open Removed", "#/removed/"),
    "copies": Button("Change the number of copies", "#/settings/"),
    "invite": Button("Invite a person", "#/network/"),
    "kit": Button("Save the recovery words", "#/welcome/"),
    "restore": Button("Open Earlier days", "#/past/"),
    "resume": Button("Restore my folders", "#/homecoming/"),
    "revoke": Button("Open Network", "#/network/"),
    "snapshots": Button("Open Earlier days", "#/past/"),
    "target add": Button("Add a disk", "#/backups/"),
    "target remove": Button("Open Backups", "#/backups/"),
    "unlock": Button("Open Settings", "#/settings/"),
}
"""For each action, the view that offers it. That view names what it would delete, revoke or use, and asks first."""
DIRECT_LABELS: Final = {"acknowledge": "Acknowledge …", "target sync": "Update the disks"}
"""The labels of the actions that a button carries out where it is."""


def buttons_of(advice: Advice, *, may_act: bool) -> tuple[Button, ...]:
    """Return the buttons for the remedies that the web UI offers; only links unless the browser `may_act` directly."""
    buttons: dict[str, Button] = {}
    for remedy in advice.remedies if advice.web else ():
        if link := LINKS.get(remedy.action):
            buttons.setdefault(link.link, link)
        elif may_act and remedy.action in DIRECT_LABELS:
            is_check = remedy.action == "target sync" and "--check" in remedy.words
            label = "Check the disks" if is_check else DIRECT_LABELS[remedy.action]
            buttons.setdefault(remedy.action, Button(label, remedy=remedy))
    return tuple(buttons.values())
