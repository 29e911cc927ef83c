"""Everything that a program does with a home. Each face (the command line, a web page, …) stands on it.

Use it from here, or as `capsa.Client` and so on:

- `Client`, and `AsyncClient` for asyncio: files, versions, trash, copies, members
- `create_home`, `join`, `recover`: a home to begin with
- `run_node`: the home's node, within a program

| to do this | look into |
|---|---|
| use a home | `async_client` on `open_home`, `blocking`: the clients; `results`: what they return |
| find its node, or run one | `connection`, `running_node`, `nodes`; `settings` reads `capsa.toml` |
| put | `storing`, `put_run` for many files, `sources`, `replacing` |
| get | `fetching`, `reading` for open files |
| copy and move | `moves` |
| make snapshots, and look back | `snapshots`, `looking_back` |
| list, remove, restore | `catalog`, `browsing`, `finding`; `searching` by name, type, date and size; `usage` adds up |
| see, invite and revoke others | `network`, `members`, `node_status`, `losing`, `doctor` |
| make a home, open its keys | `making`, `unlocking` |
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from capsa.api.async_client import AsyncClient
    from capsa.api.blocking_client import Client
    from capsa.api.files.open_file import AsyncStoredFile
    from capsa.api.files.put import NewFile, PutArguments
    from capsa.api.health.status import Status
    from capsa.api.home.create import create_home, join, recover
    from capsa.api.members.revoke import Revocation
    from capsa.api.members.roster import Member, MemberDevice
    from capsa.api.members.rotation import Rotation
    from capsa.api.node_runner import run_node
    from capsa.api.results import (
        Balance,
        CopiedFile,
        Copies,
        Event,
        EvictedOwner,
        FailedFile,
        FetchedFile,
        File,
        FileDetails,
        Invitation,
        Listing,
        Loss,
        NewHome,
        NodeOffline,
        OffloadedFile,
        OwnerBalance,
        Peer,
        RecoveredHome,
        RemovedFile,
        SkippedFile,
        StoredFile,
        TrashEntry,
        Verification,
        Version,
    )
    from capsa.api.search.find import FindArguments, FoundFile
    from capsa.api.search.usage import DiskUsage, UsedFolder
    from capsa.api.snapshots.operations import Snapshot
    from capsa.api.snapshots.point_in_time import Change, FileThen
    from capsa.core.snapshots.rules import KeepRules

__all__ = [
    "AsyncClient",
    "AsyncStoredFile",
    "Balance",
    "Change",
    "Client",
    "CopiedFile",
    "Copies",
    "DiskUsage",
    "Event",
    "EvictedOwner",
    "FailedFile",
    "FetchedFile",
    "File",
    "FileDetails",
    "FileThen",
    "FindArguments",
    "FoundFile",
    "Invitation",
    "KeepRules",
    "Listing",
    "Loss",
    "Member",
    "MemberDevice",
    "NewFile",
    "NewHome",
    "NodeOffline",
    "OffloadedFile",
    "OwnerBalance",
    "Peer",
    "PutArguments",
    "RecoveredHome",
    "RemovedFile",
    "Revocation",
    "Rotation",
    "SkippedFile",
    "Snapshot",
    "Status",
    "StoredFile",
    "TrashEntry",
    "UsedFolder",
    "Verification",
    "Version",
    "create_home",
    "join",
    "recover",
    "run_node",
]

_PLACES: Final = (
    "async_client",
    "blocking_client",
    "home.create",
    "files.open_file",
    "node_runner",
    "results",
    "members.rotation",
    "health.own_status",
    "files.put",
    "members.roster",
    "members.revoke",
    "snapshots.point_in_time",
    "snapshots.operations",
    "search.find",
    "search.usage",
)


def __getattr__(name: str) -> object:
    # Imported when asked for: `capsa ls` needs the connection only, and is typed most.
    if name in __all__:
        for place in _PLACES:
            module = import_module(f"capsa.api.{place}")
            if name in vars(module):
                return getattr(module, name)
    raise AttributeError(f"module 'capsa.api' has no attribute {name!r}")
