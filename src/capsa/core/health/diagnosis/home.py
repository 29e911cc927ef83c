"""Check that the files of a data directory are complete, readable and private."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from capsa.advice import Hint, advise, at_terminal
from capsa.core.health.diagnosis.findings import Finding, Level
from capsa.core.keystore.key_file import REWRITE_KEYSTORE
from capsa.errors import HomeError

_FILES = "files"
_PERMISSIONS = "permissions"
_NAMES_SHOWN: Final = 3


class HomeFiles(Struct, frozen=True):
    """The problems that were found with the files of a data directory. File names are relative to that directory."""

    folder: str
    missing: Sequence[str] = ()
    unreadable: Sequence[str] = ()
    user: str = ""
    """The user who runs the check."""
    foreign: Sequence[str] = ()
    """Files that belong to another user of this computer."""
    open_to_others: Sequence[str] = ()
    """Files with secrets that other users of this computer may read or change."""
    keeps_permissions: bool = True
    """Whether the file system has permissions: FAT and exFAT have none."""
    uses_acls: bool = False
    """Whether permissions are changed with icacls, as on Windows."""


class Process(Struct, frozen=True):
    """The state of the process that is using the data directory, if there is one."""

    held: bool
    """Whether a process holds the data directory's lock."""
    answers: bool
    """Whether a process answers on the data directory's control socket."""
    serving: bool = False
    """Whether the answering process is a long-running node, rather than a command that will end."""
    holder: str = ""
    """A sentence on the process that holds the lock, if it does not answer."""


def check_files(files: HomeFiles) -> Finding:
    """Check that all files of a data directory exist and can be read."""
    if list(files.missing) == ["keys/owner.json"]:
        message = f"The keystore keys/owner.json is missing from the data directory {files.folder}."
        return Finding(_FILES, Level.ERROR, message, REWRITE_KEYSTORE)
    if files.missing:
        return Finding(
            _FILES,
            Level.ERROR,
            f"Files are missing from the data directory {files.folder}: {listed(files.missing)}.",
            advise(
                "Move it back if you have it. Then run `capsa restart`, or `capsa up` if no node runs: the node "
                "fetches what it lacks from other nodes."
            )
            if list(files.missing) == ["store"]
            else (
                advise(
                    "Restore the data directory from a backup, or make a new one with `capsa recover` and the recovery "
                    "words."
                )
            ),
        )
    if files.unreadable:
        return Finding(
            _FILES,
            Level.ERROR,
            f"This user cannot read {listed(files.unreadable)} in the data directory {files.folder}.",
            "Run capsa as the user that owns the data directory, or give these files to this user with "
            f"'{'icacls' if files.uses_acls else 'chown'}'.",
        )
    return Finding(_FILES, Level.OK, f"The data directory {files.folder} is complete.")


def check_permissions(files: HomeFiles) -> Finding:
    """Check that the data directory's files belong to its user, and that other users cannot access its secrets."""
    if files.open_to_others:
        return Finding(
            _PERMISSIONS,
            Level.WARNING,
            f"Other users of this computer can read or change {listed(files.open_to_others)}.",
            _shut_out_others(files)
            if files.keeps_permissions
            else (
                "This disk has no file permissions: mount it for your user only, or move the data directory to "
                "another disk."
            ),
        )
    if files.foreign:
        return Finding(
            _PERMISSIONS,
            Level.WARNING,
            f"Another user of this computer owns {listed(files.foreign)}.",
            _give_back(files.folder, files.user, uses_acls=files.uses_acls),
        )
    return Finding(_PERMISSIONS, Level.OK, "Only this user can read the keys and settings.")


def check_keys(*, problem: str, remedy: Hint, sealed: bool) -> Finding:
    """Report an error from parsing the key file, or else whether a passphrase protects it (`sealed`)."""
    if problem:
        return Finding("keys", Level.ERROR, problem, remedy)
    if not sealed:
        return Finding(
            "keys",
            Level.NOTE,
            "The owner's keys have no passphrase: anyone who can read this disk can read and remove all files.",
            advise("Set one with `capsa passphrase`, unless the disk itself is encrypted."),
        )
    return Finding("keys", Level.OK, "The owner's keys are protected by a passphrase.")


def check_settings(*, problem: str, remedy: Hint) -> Finding:
    """Report whether `capsa.toml` is valid. `problem` is the error from reading it, or empty."""
    if problem:
        return Finding("settings", Level.ERROR, problem, remedy)
    return Finding("settings", Level.OK, "capsa.toml is valid.")


def check_process(process: Process) -> Finding:
    """Check that the node is running, and that the process which has locked the data directory answers."""
    if process.serving:
        return Finding("node", Level.OK, "The node is running.")
    if process.answers:
        return Finding(
            "node",
            Level.NOTE,
            "Another command is using this data directory, and the node is not running.",
            advise("Run `capsa up`."),
        )
    if process.held:
        return Finding(
            "node",
            Level.ERROR,
            f"{process.holder} It does not answer.",
            advise(
                "Wait a minute, because it may be starting or stopping. If it still does not answer, stop it and run "
                "`capsa up`."
            ),
        )
    return Finding(
        "node",
        Level.NOTE,
        "The node is not running, so other members cannot fetch the files that it stores for them.",
        advise("Run `capsa up`."),
    )


def check_database(name: str, *, problem: str, precious: bool) -> Finding:
    """Report whether a database in the data directory is damaged. `precious` says that it cannot be rebuilt."""
    if not problem:
        return Finding(name, Level.OK, f"{name} is intact.")
    if precious:
        return Finding(
            name,
            Level.ERROR,
            f"{name} is damaged ({problem}).",
            advise(
                "Check the disk. Then restore the file from a backup, or create a new data directory with "
                "`capsa recover`."
            ),
        )
    return Finding(
        name,
        Level.WARNING,
        f"{name} is damaged ({problem}); it can be rebuilt from the stored data.",
        f"Check the disk. Then remove {name}: the node rebuilds it when it starts.",
    )


def in_app_package(real_path: str) -> Finding:
    """Return the warning for a data directory that is inside the package folder of a Windows app."""
    return Finding(
        "location",
        Level.WARNING,
        f"Windows keeps the data directory in {real_path}, and deletes it when that app is reset or uninstalled.",
        advise(
            "Run `capsa service remove` and `capsa stop`, move that folder to %USERPROFILE%\\.capsa, and run "
            "`capsa service install`."
        ),
    )


def no_access(
    folder: str, names: Sequence[str] = (), *, owner: str, user: str, others_home: bool = False, uses_acls: bool = False
) -> HomeError:
    """Return the error, with a fix, for a system user who may not read or write files in a data directory.

    `owner` is the system user to whom the files belong.
    """
    if others_home:
        return HomeError(
            f"The data directory {folder} belongs to {owner}, and {user} may not use it.",
            at_terminal("Run capsa as {owner}, or name another data directory with --home.", owner=owner),
        )
    if owner == user:
        return HomeError(
            f"{user} has no permission to use {listed(names)} in the data directory {folder}.",
            f'Run: icacls "{folder}" /grant "{user}:F" /T'
            if uses_acls
            else f"Run: chmod -R u+rwX {shlex.quote(folder)}",
        )
    return HomeError(
        f"{owner} owns {listed(names)} in the data directory {folder}, and {user} may not use it.",
        _give_back(folder, user, uses_acls=uses_acls),
    )


def _shut_out_others(files: HomeFiles) -> str:
    """Return advice with the commands that deny all other users access to a data directory."""
    if files.uses_acls:
        start = f'icacls "{files.folder}"'
        return f'Run: {start} /reset /T, and then: {start} /inheritance:r /grant:r "{files.user}:(OI)(CI)F"'
    return f"Run: chmod -R go-rwx {shlex.quote(files.folder)}"


def _give_back(folder: str, user: str, *, uses_acls: bool) -> str:
    """Return advice with the command that makes a user the owner of all files in a data directory."""
    if uses_acls:
        return f'Run as an administrator: icacls "{folder}" /setowner "{user}" /T'
    return f"Run: sudo chown -R {user} {shlex.quote(folder)}"


def listed(names: Sequence[str]) -> str:
    """Return the first few names, and how many more there are."""
    more = len(names) - _NAMES_SHOWN
    return ", ".join(names[:_NAMES_SHOWN]) + (f" and {more} more" if more > 0 else "")
