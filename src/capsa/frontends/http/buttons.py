"""Turn the remedies of a piece of advice into the buttons and links that the web UI shows beside its text."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.advice import Advice, Remedy


class Button(Struct, frozen=True):
    """A button beside a warning or error in the web UI. It either opens another view or runs a suggested fix."""

    label: str
    link: str = ""
    """The address of the view in which the user does what is advised, such as `#/backups/`."""
    remedy: Remedy | None = None
    """The action that the web UI asks the node to carry out when the button is pressed."""


LINKS: Final = {
    "backup": Button("Open Backups", "#/backups/"),
    "bin empty": Button("Free up space", "#/space/"),
    "bin restore": Button("Open Removed", "#/removed/"),
    "copies": Button("Change the number of copies", "#/settings/"),
    "du": Button("Free up space", "#/space/"),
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
"""For each suggested command, a link to the web UI's view that does the same.

That view names what it would delete, revoke or use, and asks for confirmation.
"""
DIRECT_LABELS: Final = {"acknowledge": "Acknowledge …", "target sync": "Update the disks"}
"""The button labels for the suggested commands that the web UI runs directly, without opening another view."""


def buttons_of(advice: Advice, *, may_act: bool) -> tuple[Button, ...]:
    """Return the web UI's buttons for the commands that a piece of advice suggests.

    Without `may_act`, return only links.
    """
    buttons: dict[str, Button] = {}
    for remedy in advice.remedies if advice.web else ():
        if link := LINKS.get(remedy.action):
            buttons.setdefault(link.link, link)
        elif may_act and remedy.action in DIRECT_LABELS:
            is_check = remedy.action == "target sync" and "--check" in remedy.words
            label = "Check the disks" if is_check else DIRECT_LABELS[remedy.action]
            buttons.setdefault(remedy.action, Button(label, remedy=remedy))
    return tuple(buttons.values())
