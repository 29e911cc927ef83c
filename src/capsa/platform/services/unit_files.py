"""The files that tell systemd, launchd and the supervisor on Windows how to run a node. No file is written here."""

from __future__ import annotations

import json
import plistlib
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec import Struct

from capsa.errors import UsageError
from capsa.installation import DEBIAN_PROGRAM

MARK: Final = "Written by 'capsa service install'"
"""The text that marks a service file as written by capsa. Files without it are never replaced or removed."""
LINGERING: Final = "# It also had systemd run this user's services while logged out."
_RETRY_SECONDS: Final = 10
_MAC_PATH: Final = "/usr/bin:/bin:/usr/sbin:/sbin:/opt/homebrew/bin:/usr/local/bin:/opt/local/bin"
"""The default of launchd, followed by the folders of Homebrew and MacPorts, whose programs the owner's hooks use."""


class Service(Struct, frozen=True):
    """The definition of a service that runs the node of one data directory."""

    name: str
    home: Path
    command: tuple[str, ...]
    user: str = ""
    """The account under which a system-wide service runs; empty for a service of the current user."""


def systemd_unit(service: Service, *, lingering: bool = False) -> str:
    """Return the unit file; `lingering` notes that lingering was enabled for it. Raises `UsageError`."""
    program, *arguments = service.command
    # systemd expands no variables in the program's path, so `$` is escaped only in the arguments.
    words = [_quoted(program), *(_quoted(word).replace("$", "$$") for word in arguments)]
    system = (
        # Waiting for network-online.target would take minutes without a network, and a node connects later anyway.
        "After=network.target",
        f"RequiresMountsFor={_quoted(str(service.home))}",
    )
    lines = [
        f"# {MARK}, which replaces it. 'systemctl edit' makes lasting changes.",
        *([LINGERING] if lingering else []),
        "[Unit]",
        "Description=capsa node",
        # The unit remains after the Debian package is removed, and must then not be retried forever. Other
        # installations may be on a disk that is mounted later, so they are retried.
        *([f"ConditionFileIsExecutable={program}"] if program == DEBIAN_PROGRAM else []),
        *(system if service.user else ()),
        "",
        "[Service]",
        "# The node says when it is ready. A large data directory on a slow disk may take long.",
        "Type=notify",
        "TimeoutStartSec=infinity",
        f"ExecStart={' '.join(words)}",
        *([f"User={service.user}"] if service.user else []),
        "SyslogIdentifier=capsa",
        "Restart=on-failure",
        f"RestartSec={_RETRY_SECONDS}",
        "# Options or settings that are not understood do not get better by themselves.",
        "RestartPreventExitStatus=2",
        "# No file systems are hidden or made read-only: a data directory may be on any disk, and be plugged in later.",
        "# No system calls are restricted: that disables setuid and setgid, which 'mail' in on_problem needs.",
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
        "EnvironmentVariables": {"PATH": _MAC_PATH},
        "RunAtLoad": True,
        "KeepAlive": {"SuccessfulExit": False},
        "ThrottleInterval": _RETRY_SECONDS,
        # All other process types have their CPU and disk use throttled, and the user's commands wait for the node.
        "ProcessType": "Interactive",
        "StandardOutPath": str(log),
        "StandardErrorPath": str(log),
        **({"UserName": service.user} if service.user else {}),
    }
    head, rest = plistlib.dumps(facts).decode().split("\n", 1)
    return f"{head}\n<!-- {MARK}, which replaces it. -->\n{rest}"


def supervisor_file(service: Service) -> str:
    """Return the JSON file that `capsa.platform.windows.supervisor` reads."""
    facts = {"comment": f"{MARK}, which replaces it.", "command": service.command, "retry_seconds": _RETRY_SECONDS}
    return json.dumps(facts, indent=2) + "\n"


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
                "Rename the folder, or move the data directory.",
            )
