"""Tell whether this computer is used without a network, so that messages can leave out peers and ports."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final

from capsa.api.home.connection import CommandContext
from capsa.api.home.folder import read_note
from capsa.api.home.settings import settings_or_defaults
from capsa.errors import CapsaError
from capsa.suppression import log_suppressed

_INVITED_FILE: Final = "invited.until"
_DIGITS_MAX: Final = 20


def note_invite(root: Path, expires: int) -> None:
    """Record that an invite is open, so that messages stop treating this computer as one without a network.

    `expires` is the Unix time at which the invite ends. Disk errors are ignored, since the invite works regardless.
    """
    # This import is deferred because few commands create invites.
    from capsa.stores.ownership import write_file

    with suppress(OSError):
        write_file(root / _INVITED_FILE, b"%d" % max(expires, _invited_until(root)))


async def is_standalone(connection: CommandContext) -> bool:
    """Whether this is the network's only computer, no invite is open, and the node is not set up to serve others."""
    facts, root = connection.facts, connection.home.root
    if facts.members > 1 or not facts.admitted or connection.clock.now() < _invited_until(root):
        return False
    settings = settings_or_defaults(root)
    if any((settings.peers, settings.advertise, settings.public_host, settings.map_port, settings.s3, settings.dav)):
        return False
    try:
        # Unlike the node's count of members, the roster includes computers whose nodes have never run.
        roster = await connection.roster()
    except CapsaError as error:
        log_suppressed(error, reason="Without the roster, the network is assumed to have other computers.")
        return False
    return len(roster.members) == 1 and set(roster.nodes) == {connection.home.node}


def _invited_until(root: Path) -> int:
    """Return the Unix time at which the last invite of this computer expires; 0 if none is recorded."""
    digits = read_note(root, _INVITED_FILE, _DIGITS_MAX)
    return int(digits) if digits.isdigit() else 0
