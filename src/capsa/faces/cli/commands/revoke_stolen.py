"""`revoke --stolen`: a new secret for the network, and what the thief can still do."""

from __future__ import annotations

import textwrap
from typing import Final

from capsa.api.members.node_names import ID_SHOWN
from capsa.api.members.rotation import Rotation
from capsa.core.text.quantities import count_of
from capsa.faces.cli.output import Json, Screen, safe_line

_WIDTH: Final = 79
_ADVICE: Final = (
    "The thief can no longer connect to any member with this device, nor fetch a file from one.",
    "The thief can still:",
    "- read what is on its disk, if that is not encrypted, or was unlocked: files that lay there, were open, or went "
    "through its memory.",
    "- do everything as you, if its capsa keys had no passphrase or the thief learns it. Then have the network's "
    "leader revoke you, and join again with new recovery words. If you lead it, see 'capsa help succession'.",
    "- join the network with an invite that lies there unused, until it expires. 'capsa members' shows who joined.",
    "- know the names and addresses of members, and the old secret: an address answers to that, and then hangs up.",
    "A cap that lies there opens its file for every member who gets hold of it, and for the thief if the file's blocks "
    "are on that disk. To end a cap, fetch the file, remove it with 'capsa rm', and store it again with --private.",
)


def advise(screen: Screen, changed: Rotation | None) -> None:
    """Say what the thief can and cannot do now, and what is left to be done."""
    if changed is None:
        screen.say("The network's secret was changed before.")
    else:
        screen.say(f"The network has a new secret; {count_of(changed.taken, 'other node')} took it at once.")
        if changed.outdated:
            names = ", ".join(safe_line(one.name) or one.node[:ID_SHOWN] for one in changed.outdated)
            screen.say(f"Update capsa on {names}, then run 'capsa rotate --finish': they still use the old secret.")
    for sentence in _ADVICE:
        screen.say(textwrap.fill(sentence, _WIDTH, subsequent_indent="  " if sentence.startswith("- ") else ""))


def rotation_as_json(changed: Rotation | None) -> Json | None:
    """Return what `--json` says of the new secret; nothing if it was changed before."""
    if changed is None:
        return None
    outdated = [{"node": one.node, "owner": one.owner, "name": one.name} for one in changed.outdated]
    return {"number": changed.number, "taken": changed.taken, "outdated": outdated}
