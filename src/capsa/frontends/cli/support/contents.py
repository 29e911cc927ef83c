"""Collection of the diagnostic files for a support bundle, without secrets or personal names."""

from __future__ import annotations

import asyncio
import getpass
import json
import platform
import re
import socket
import sys
from collections.abc import Mapping
from contextlib import suppress
from importlib.metadata import PackageNotFoundError, requires, version
from pathlib import Path
from typing import Final

from msgspec import Struct
from msgspec.structs import asdict

from capsa.api.health.doctor.checks import examine
from capsa.api.home.builds import this_build
from capsa.api.home.connection import connect_home
from capsa.api.home.folder import DataDirectory
from capsa.api.home.node_status import (
    NodeMaintenance,
    NodeStatus,
    NodeTransfers,
    PeerLine,
    UnfinishedWork,
    ask_maintenance,
    ask_peers,
    ask_status,
    ask_transfers,
    ask_unfinished,
)
from capsa.api.home.settings import SECRET_SETTINGS, HomeSettings, read_settings
from capsa.core.backup.settings import BackupSettings
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.text.charsets import decode_text
from capsa.errors import CapsaError
from capsa.frontends.cli.exits import as_capsa_error
from capsa.frontends.cli.support.masks import HIDDEN, Masker, vocabulary
from capsa.frontends.service.homes import installed_service
from capsa.platform.status import is_regular_file
from capsa.suppression import log_suppressed, suppress_and_log

_PERSONAL: Final = {"copies", "backup", "schedule"}
"""The checks whose messages are left out of the bundle, because they may name folders or people."""
_PUBLIC_RULE_TEXTS: Final = ("retain", "local_copy")
"""The text settings of a scheduled backup that are not redacted. The others contain paths, patterns or commands."""
_OWN_LINE: Final = re.compile(r'(?:^|[ >])capsa(?:\.\w+)*: |"logger": "capsa')
"""Matches the logger's name in capsa's own log lines. A service's log also contains the output of the user's hooks."""
_ASK_SECONDS: Final = 20.0
_LOG_SIZE_MAX: Final = 2 * 1024 * 1024
_README: Final = """\
What 'capsa support-bundle' collected for a person who helps you.

{files}

Names of people, computers and places are replaced: the same one is name-1 everywhere, the same address host-1. Of the
log, words that capsa does not use itself are replaced by ***. There are no keys, no recovery words, no passphrases,
no caps, no invites, no tokens, no commands, and no names of files. Read it before you pass it on: these are all text
files.
"""


class NodeDiagnostics(Struct, frozen=True):
    """The status information that the local node reports for a support bundle."""

    status: NodeStatus | None = None
    care: NodeMaintenance | None = None
    unfinished: UnfinishedWork | None = None
    transfers: tuple[NodeTransfers, ...] = ()
    peers: tuple[PeerLine, ...] = ()
    version: str = ""
    problem: str = ""
    """Why the node could not be queried; empty on success."""


class BundledFinding(Struct, frozen=True):
    """A finding of `capsa doctor`, with the fields that it has in a support bundle."""

    name: str
    level: Level
    message: str
    """Empty for a check whose message may name folders or people."""
    remedy: str
    details: Mapping[str, object]

    @classmethod
    def of(cls, finding: Finding) -> BundledFinding:
        message = "" if finding.name in _PERSONAL else finding.message
        return cls(finding.name, finding.level, message, finding.remedy, finding.details)


async def gather(root: Path) -> dict[str, bytes]:
    """Return the support bundle's files, by name. Errors in collecting the information are recorded in those files."""
    home = DataDirectory.open(root)
    network = await _ask(root)
    findings = [BundledFinding.of(finding) for finding in (await examine(root, as_capsa_error)).findings]
    settings, problem = _settings(root)
    masker = _masker(home, settings, network.peers)
    documents: Mapping[str, tuple[str, object]] = {
        "settings.json": ("the settings in capsa.toml", {**_shown(settings), "problem": problem}),
        "status.json": (
            "the node's health, and its transfers",
            {name: value for name, value in asdict(network).items() if name != "peers"},
        ),
        "peers.json": ("the nodes of the network, as this one sees them", network.peers),
        "doctor.json": ("what 'capsa doctor' found", findings),
        "sizes.json": ("the sizes of the data directory's files", _sizes(root)),
    }
    files = {name: json.dumps(masker.value(value), indent=1).encode() for name, (_, value) in documents.items()}
    files["versions.json"] = json.dumps(_versions(network.version), indent=1).encode()
    about = {name: what for name, (what, _) in documents.items()}
    about["versions.json"] = "capsa, Python, the system, and the packages that capsa uses"
    if log := _log(settings) or _service_log(root):
        files["log.txt"] = "\n".join(_masked(line, masker) for line in log.splitlines() if line).encode()
        about["log.txt"] = "the end of the log"
    listed = "\n".join(f"{name:15}{what}" for name, what in about.items())
    return {"README.txt": _README.format(files=listed).encode(), **files}


async def _ask(root: Path) -> NodeDiagnostics:
    try:
        async with asyncio.timeout(_ASK_SECONDS), connect_home(root) as context:
            link = context.link
            return NodeDiagnostics(
                status=await ask_status(link),
                care=await ask_maintenance(link),
                unfinished=await ask_unfinished(link),
                transfers=tuple(await ask_transfers(link)),
                peers=tuple(await ask_peers(link)),
                version=context.facts.version,
            )
    except (CapsaError, TimeoutError) as error:
        return NodeDiagnostics(problem=as_capsa_error(error).message)


def _masker(home: DataDirectory, settings: HomeSettings, peers: tuple[PeerLine, ...]) -> Masker:
    names = {home.name, settings.zone or "", socket.gethostname()}
    names.update(text for peer in peers for text in (peer.name, peer.zone))
    with suppress(OSError, KeyError):  # A user of a container may have no name.
        names.add(getpass.getuser())
    ids = {home.node, home.owner, *(each for peer in peers for each in (peer.node, peer.owner))}
    return Masker(vocabulary(), names, ids, _commands(home.root))


def _commands(root: Path) -> list[str]:
    """Return the hook commands in the settings, so that they can be redacted.

    If the settings file is invalid, all its values are returned, since any of them may be a command.
    """
    with suppress_and_log(CapsaError, reason="All values of an invalid settings file are redacted instead."):
        settings = read_settings(root)
        hooks = (command for job in settings.keep or () for command in (job.before, job.after, job.stdin_from))
        return [*(settings.on_problem or ()), *hooks]
    with (
        suppress_and_log(
            CapsaError, OSError, reason="A settings file that cannot be read names no commands to redact."
        ),
        (root / "capsa.toml").open("rb") as file,
    ):
        # One invalid byte must not keep all the other values from being redacted.
        lines = decode_text(file.read(_LOG_SIZE_MAX), "capsa.toml", errors="replace").splitlines()
        return [line.split("=", 1)[-1].strip(" \"'“”„‘’") for line in lines if not line.startswith("#")]
    return []


def _versions(node: str) -> dict[str, object]:
    packages = {}
    with suppress(PackageNotFoundError):
        for line in requires("capsa") or ():
            name = line.split(";")[0].strip().partition(">")[0].partition("=")[0].partition("<")[0].partition("[")[0]
            with suppress(PackageNotFoundError):
                packages[name] = version(name)
    return {
        "capsa": str(this_build()),
        "node": node,
        "python": platform.python_version(),
        "system": f"{platform.system()} {platform.machine()}",
        "release": platform.release(),
        "frozen": bool(getattr(sys, "frozen", False)),
        "packages": packages,
    }


def _masked(line: str, masker: Masker) -> str:
    """Redact private information from one log line, which may be text or JSON."""
    if not _OWN_LINE.search(line):
        return masker.foreign_text(line)
    if line.startswith("{"):
        with suppress(ValueError):
            return json.dumps(masker.value(json.loads(line)))
    return masker.text(line)


def _settings(root: Path) -> tuple[HomeSettings, str]:
    try:
        return read_settings(root), ""
    except CapsaError as error:
        return HomeSettings(), error.message


def _shown(settings: HomeSettings) -> dict[str, object]:
    """Return the configured settings, with commands, storage locations and secrets redacted."""
    shown = {name: value for name, value in asdict(settings).items() if value is not None}
    shown |= {
        name: HIDDEN
        for name in ("on_problem", "store", "store_endpoint", "store_credentials", *SECRET_SETTINGS)
        if shown.get(name)
    }
    if settings.keep:
        shown["keep"] = [_shown_job(job) for job in settings.keep]
    return shown


def _shown_job(settings: BackupSettings) -> dict[str, object]:
    """Return a scheduled backup's settings, with its paths, patterns and commands redacted."""
    return {
        name: HIDDEN if value and isinstance(value, str | tuple) and name not in _PUBLIC_RULE_TEXTS else value
        for name, value in asdict(settings).items()
    }


def _sizes(root: Path) -> dict[str, object]:
    """Return the sizes of databases, and of all segment files together."""
    names = ("state.db", "state.db-wal", "store/index.db", "store/index.db-wal", "capsa.toml")
    sizes: dict[str, object] = {name: (root / name).stat().st_size for name in names if is_regular_file(root / name)}
    segments = [file.stat().st_size for file in (root / "store" / "segments").glob("*")]
    return {**sizes, "segments": {"files": len(segments), "bytes": sum(segments)}}


def _service_log(root: Path) -> str:
    """Return the end of the log of the node's service, or an empty string if no service is installed."""
    try:
        service = installed_service(root)
        return "" if service is None else service.read_log()
    except CapsaError as error:
        log_suppressed(error, reason="The support bundle is made without the log of the service.")
        return ""


def _log(settings: HomeSettings) -> str:
    """Return the end of the log file. If that file is short, the end of the previous rotated file is included."""
    if not settings.log_file:
        return ""
    data = b""
    for name in (settings.log_file, f"{settings.log_file}.1"):
        with suppress(OSError), Path(name).open("rb") as file:
            size = file.seek(0, 2)
            file.seek(max(0, size - (_LOG_SIZE_MAX - len(data))))
            data = file.read(_LOG_SIZE_MAX - len(data)) + data
        if len(data) >= _LOG_SIZE_MAX:
            break
    return data.decode("utf-8", "replace")
