"""What systemd and launchd read: files that tell how a home's node is run. No file is written here."""

from __future__ import annotations

import plistlib
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.errors import UsageError

MARK: Final = "Written by 'capsa service install'"
"""Stands in each file of ours: others are not replaced or removed."""
LINGERING: Final = "# It also had systemd run this user's services while logged out."
_RETRY_SECONDS: Final = 10


class Service(Struct, frozen=True):
    """How a home's node is run. With a `user`, it is a service of the system, which runs it as that one."""

    name: str
    home: Path
    command: tuple[str, ...]
    user: str = ""


def systemd_unit(service: Service, *, lingering: bool = False) -> str:
    """Return the unit file; `lingering` notes that lingering was enabled for it. Raises `UsageError`."""
    program, *arguments = service.command
    # Variables are not replaced in the path of the program, so that a $ in it stays single.
    words = [_quoted(program), *(_quoted(word).replace("$", "$$") for word in arguments)]
    system = (
        # Not network-online.target: a node connects when it can, and without a network that takes minutes to give up.
        "After=network.target",
        f"RequiresMountsFor={_quoted(str(service.home))}",
    )
    lines = [
        f"# {MARK}, which replaces it. 'systemctl edit' makes lasting changes.",
        *([LINGERING] if lingering else []),
        "[Unit]",
        "Description=capsa node",
        *(system if service.user else ()),
        "",
        "[Service]",
        "# The node says when it is ready. A large home on a slow disk may take long.",
        "Type=notify",
        "TimeoutStartSec=infinity",
        f"ExecStart={' '.join(words)}",
        *([f"User={service.user}"] if service.user else []),
        "SyslogIdentifier=capsa",
        "Restart=on-failure",
        f"RestartSec={_RETRY_SECONDS}",
        "# Options or settings that are not understood do not get better by themselves.",
        "RestartPreventExitStatus=2",
        "# No file systems are hidden or made read-only: a home may lie on any disk, and be plugged in later.",
        "NoNewPrivileges=yes",
        "LockPersonality=yes",
        "RestrictNamespaces=yes",
        "RestrictRealtime=yes",
        "RestrictSUIDSGID=yes",
        "SystemCallArchitectures=native",
        "",
        "[Install]",
        f"WantedBy={'multi-user' if service.user else 'default'}.target",
    ]
    return "\n".join(lines) + "\n"


def launchd_plist(service: Service, log: Path) -> str:
    """Return the property list of an agent, or of a daemon of the system, that logs to a file."""
    _check((*service.command, str(log)))
    facts = {
        "Label": service.name,
        "ProgramArguments": list(service.command),
        "RunAtLoad": True,
        "KeepAlive": {"SuccessfulExit": False},
        "ThrottleInterval": _RETRY_SECONDS,
        "StandardOutPath": str(log),
        "StandardErrorPath": str(log),
        **({"UserName": service.user} if service.user else {}),
    }
    head, rest = plistlib.dumps(facts).decode().split("\n", 1)
    return f"{head}\n<!-- {MARK}, which replaces it. -->\n{rest}"


def _quoted(word: str) -> str:
    """Quote a word as systemd.syntax(7) says, without specifiers (systemd.unit(5))."""
    _check([word])
    word = word.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%")
    return f'"{word}"'


def _check(words: Sequence[str]) -> None:
    for word in words:
        if any(ord(character) < 0x20 or ord(character) == 0x7F for character in word):
            raise UsageError(
                f"A service cannot be given {word!r}: it has a control character.",
                "Rename the folder, or move the home.",
            )
