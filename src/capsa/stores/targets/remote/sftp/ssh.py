"""Start OpenSSH's client for an SFTP session, and explain why it has ended."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from capsa.core.targets.sftp_location import SftpLocation
from capsa.errors import reason_of
from capsa.shell import quote_all
from capsa.stores.bucket.base import BucketError, BucketRefusedError
from capsa.stores.targets.connections import LoginError
from capsa.stores.targets.directory import OutOfReachError
from capsa.stores.targets.remote.child import Child

NETWORK_HINT: Final = "Check the server and the network. A running node tries again by itself."
_OPTIONS: Final = (
    # Nobody may be there to answer a question, and only a known server gets the backup.
    "BatchMode=yes",
    "StrictHostKeyChecking=yes",
    "NoHostAuthenticationForLocalhost=no",
    # A shared connection may have been opened without these checks, and could not be replaced when it hangs.
    "ControlPath=none",
    # The server gets no access to this computer.
    "ForwardAgent=no",
    "ForwardX11=no",
    "ClearAllForwardings=yes",
    "Tunnel=no",
    # Settings for interactive logins would corrupt the stream, or hide the reason for a failure.
    "RequestTTY=no",
    "RemoteCommand=none",
    "PermitLocalCommand=no",
    "LogLevel=ERROR",
    # Encrypted data does not compress.
    "Compression=no",
    "ConnectTimeout=15",
    "ServerAliveInterval=15",
)
"""The settings that override the user's configuration."""
_NO_DIALOGS: Final = {"SSH_ASKPASS_REQUIRE": "never", "SSH_ASKPASS": None, "DISPLAY": None}
"""Environment changes that prevent password dialogs. The ssh that ProxyJump starts does not get `_OPTIONS`."""
_UNREACHABLE: Final = re.compile(
    r"(?:connect to host \S+ port \d+: |Could not resolve hostname \S+: |open failed: connect failed: "
    r"|(?=Connection timed out during banner exchange))(.+)"
)
"""How ssh reports that it, or a jump host, has got no answer from the server. The group is the cause."""
_REASON_LENGTH_MAX: Final = 200


def ssh_command(location: SftpLocation) -> list[str]:
    """Return the command that connects its stdin and stdout to the SFTP server. The path is no part of it."""
    return ["ssh", *(f"-o{option}" for option in _OPTIONS), *_account(location), "-s", "--", location.host, "sftp"]


def _account(location: SftpLocation) -> list[str]:
    return [*(("-l", location.user) if location.user else ()), *(("-p", str(location.port)) if location.port else ())]


async def start_ssh(location: SftpLocation) -> Child:
    """Start ssh, which then logs in. Raises `BucketRefusedError` if the program cannot be started."""
    try:
        return await Child.start(ssh_command(location), _NO_DIALOGS)
    except FileNotFoundError:
        raise BucketRefusedError(
            "The target needs the program ssh, which was not found.", "Install the OpenSSH client."
        ) from None
    except OSError as error:
        raise BucketRefusedError(f"The program ssh cannot be started: {reason_of(error)}.") from None


def explain_failed_login(location: SftpLocation, stderr: Sequence[str], greeting: str = "") -> BucketError:
    """Return the error for an ssh that has ended before the SFTP session began.

    `greeting` is what ssh has printed on stdout.
    """
    said = "\n".join(stderr)
    login = quote_all(["ssh", "-o", "StrictHostKeyChecking=ask", *_account(location), location.host])
    if "REVOKED HOST KEY" in said or "revoked by file" in said:
        return LoginError("The target's host key has been revoked.", "Ask the server's administrator.")
    if changed := re.search(r"[Hh]ost key for (\S+) has changed", said):
        file = re.search(r"Offending \S+ key in (.+):\d+", said)
        forget = quote_all(["ssh-keygen", *(("-f", file[1]) if file else ()), "-R", changed[1]])
        return LoginError(
            "The target's host key has changed, so another computer may be posing as the server.",
            f"Only if you know why the key has changed, remove the old key with `{forget}`. "
            f"Then compare and accept the fingerprint of the new key: {login}",
        )
    if "Host key verification failed" in said:
        return LoginError(
            "The target's host key is not known on this computer.",
            f"Connect once, and accept the key if its fingerprint is the server's: {login}",
        )
    if "Permission denied (" in said or "Too many authentication failures" in said:
        return LoginError(
            "The target's server has accepted no SSH key, and capsa cannot enter a password or a passphrase.",
            "Make your private key readable only by you."
            if "UNPROTECTED PRIVATE KEY" in said
            else "Check the user name, and install your public key on the server. If the key has a passphrase, load it "
            "with ssh-add. A node that runs as a service may need IdentityAgent in ~/.ssh/config to find the agent.",
        )
    if "subsystem request failed" in said or greeting:
        return LoginError(
            f"The target's server does not offer SFTP to this account{_reason([greeting])}.",
            "Enable SFTP on the server.",
        )
    if unreachable := _UNREACHABLE.search(said):
        return OutOfReachError(f"The target is out of reach{_reason([unreachable[1]])}.")
    return BucketError(f"The target cannot be reached with ssh{_reason(stderr)}.", NETWORK_HINT)


def explain_lost_connection(stderr: Sequence[str]) -> BucketError:
    """Return the error for an ssh that has ended during an SFTP session."""
    return BucketError(f"The target's connection was lost{_reason(stderr[-1:])}.", NETWORK_HINT)


def _reason(lines: Sequence[str]) -> str:
    """Return the end of ssh's output as the end of a sentence. The cause is often in the line before the last."""
    reason = "; ".join(line.removeprefix("ssh: ").rstrip(".")[:_REASON_LENGTH_MAX] for line in lines[-2:])
    return reason and f": {reason}"
