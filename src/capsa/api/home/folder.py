"""A home: the folder that holds an installation's keys, settings and store.

    home.json        format version, network, owner, node, name; written last, so that a home is whole or absent
    keys/device      the device key's seed          keys/network   the network secret
    keys/owner.json  the keystore: the owner's entropy, open or sealed under a passphrase
    recovery.shown   whether the recovery words were shown; homes of earlier releases lack it
    capsa.toml       remembered options of `up`     state.db       what cannot be rebuilt
    papers           the statements and addresses that the home was made with
    store/           segments and index             lock, control.sock
    names/           the index of names: it may be deleted, as may pieces.db, the index of pieces in packs
    spent            the index of catalog pages without files, which may be deleted, too
    access.json      keys for programs; uploads/ has their unfinished uploads, s3.address and dav.address lead here
    kept.json        when folders that the node keeps by itself were stored
    invited.until    when the last invite that was made here expires
    drill.json       what became of the last drills
    checksums/       the checksums of the records of warnings
    http.token       the secret of programs that use HTTP, and http.address, where the node answers

Everything secret has mode 0600 in folders of mode 0700.
"""

from __future__ import annotations

import errno
import json
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec import Struct

from capsa.advice import at_terminal
from capsa.core.encoding import decode, encode
from capsa.core.ids import NetworkId, NodeId, OwnerId, format_id, from_base32, parse_id, to_base32
from capsa.core.keys import ENTROPY_SIZE, DeviceKey, OwnerKeys
from capsa.core.keystore.key_file import (
    KEYSTORE_SIZE_MAX,
    REWRITE_KEYSTORE,
    Keystore,
    OpenKeystore,
    SealedKeystore,
    parse_keystore,
)
from capsa.core.text.typed_paths import with_tilde
from capsa.errors import (
    DiskError,
    FormatError,
    HomeError,
    HomeInUseError,
    LockedError,
    NoSpaceError,
    RefusedError,
    UsageError,
    reason_of,
)
from capsa.platform.files import PLAIN_PATH_LENGTH_MAX, open_file
from capsa.platform.locks import FOLDER_LOCK_FILE, folder_locked, is_locked, lock_file
from capsa.platform.privacy import USES_ACLS, User, current_user, make_private, may_use, owner_of, user_name
from capsa.platform.space import disk_space

FORMAT = 1
_FILE_SIZE_MAX = 1024 * 1024
_KEYSTORE = "keys/owner.json"
SAVED_FILE: Final = "passphrase.saved"
"""The file with the passphrase, if the owner let capsa save it for scheduled backups. It is never backed up."""
WORDS_FILE: Final = "recovery.shown"
SHOWN: Final = b"shown"
NOT_SHOWN: Final = b"not shown"
_UNFINISHED = {"keys", "store", "papers", "capsa.toml", WORDS_FILE, FOLDER_LOCK_FILE}
"""What may lie in a folder that is to become a home: remains of an attempt, and settings written before."""
_NO_LOCKS = (errno.ENOLCK, errno.ENOSYS, errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL)
"""What network disks say that know no locks."""
_NUMBER_SIZE_MAX = 20
_PATH_SIZE_MAX = min(480, PLAIN_PATH_LENGTH_MAX - 90)
"""Bytes. SQLite opens nothing whose whole path, with the name of a database and what it adds, is longer than 512.
On Windows, the longest names in a data directory must fit into a plain path, too."""
_READ: Final = ("home.json", "papers", "keys")
"""What is only read once it is made: careful people take the permission to write it away."""
_WRITTEN: Final = ("lock", "control.sock", "state.db", "state.db-wal", "state.db-shm", "store")
"""Beside them in the home's folder, other things may lie."""
_WORKING: Final = ("folders", "names", "requests", "snapshots", "snapshots/*lock", "thumbnails", "uploads", "watches")
"""Patterns of the folders and locks that commands create on first use. A node can run without access to them."""


class Credentials(msgspec.Struct, frozen=True, array_like=True):
    """Signed statements that prove (or, for a joiner, will prove) membership, and addresses of members."""

    statements: tuple[bytes, ...]
    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True, repr=False)
class HomeContents:
    """What a home is made of; without a `sealed` keystore the owner's entropy lies there in the open."""

    network: NetworkId
    secret: bytes
    entropy: bytes
    device_seed: bytes
    name: str
    credentials: Credentials
    sealed: SealedKeystore | None = None
    has_words: bool = True
    """Whether the owner has the recovery words already."""


class DataDirectory(Struct, frozen=True):
    """An existing home; `device` and `secret` are read when asked for, the owner's keys only by commands."""

    root: Path
    network: NetworkId
    owner: OwnerId
    node: NodeId
    name: str
    original: Path | None = None
    """Of a temporary copy, the data directory that was copied. The keys are read there, and never copied."""

    @classmethod
    def create(cls, root: Path, new: HomeContents) -> DataDirectory:
        """Lay out a home in `root`; `RefusedError` if one is there already, `HomeError` if none can be there."""
        # Imported here and below, since a command that only looks into a home needs no store.
        from capsa.stores.ownership import make_folder, write_file

        _check_path(root)
        owner, device = OwnerKeys.from_entropy(new.entropy), DeviceKey(new.device_seed)
        facts = {
            "format": FORMAT,
            "network": format_id(new.network),
            "owner": format_id(owner.owner),
            "node": format_id(device.node),
            "name": new.name,
        }
        try:
            _make_root(root)
            _make_private(root)
            with folder_locked(root):  # two who make one home must not mix their keys
                if cls.exists(root):
                    raise RefusedError(
                        f"There is already a data directory in {root}.",
                        at_terminal("Choose another folder with --home."),
                    )
                make_folder(root / "keys")
                make_folder(root / "store")
                write_file(root / "keys" / "device", to_base32(new.device_seed).encode())
                write_file(root / "keys" / "network", to_base32(new.secret).encode())
                write_file(root / _KEYSTORE, (new.sealed or OpenKeystore(new.entropy)).encode())
                write_file(root / WORDS_FILE, SHOWN if new.has_words else NOT_SHOWN)
                write_file(root / "papers", encode(new.credentials))
                write_file(root / "home.json", json.dumps(facts, indent=1).encode())
        except OSError as error:
            if error.errno in (errno.ENOSPC, errno.EDQUOT):
                raise NoSpaceError(
                    f"The disk is full, and {root} cannot be created.", at_terminal("Free some space, or use --home.")
                ) from None
            raise HomeError(
                f"The data directory {root} cannot be created: {reason_of(error)}.",
                at_terminal("Choose another with --home."),
            ) from None
        return cls(root, new.network, owner.owner, device.node, new.name)

    @staticmethod
    def exists(root: Path) -> bool:
        """Whether a home is in `root`, sound or not; `HomeError` if this user may not look."""
        try:
            return (root / "home.json").exists()
        except PermissionError as error:
            raise access_error(root, [root / "home.json"], error) from None

    @classmethod
    def open(cls, root: Path) -> DataDirectory:
        """The home in `root`; `HomeError` if it is absent, damaged or of a newer format."""
        _check_path(root)
        facts = _read_json(root, "home.json")
        try:
            if int(facts["format"]) > FORMAT:
                raise HomeError(
                    f"The data directory {root} was made by a newer capsa.", "Update capsa on this computer."
                )
            return cls(
                root,
                NetworkId(parse_id(facts["network"])),
                OwnerId(parse_id(facts["owner"])),
                NodeId(parse_id(facts["node"])),
                str(facts["name"]),
            )
        except (AttributeError, KeyError, TypeError, ValueError, UsageError):
            raise HomeError(
                f"The data directory {root} is damaged: home.json cannot be read.", "Restore it from a backup."
            ) from None

    @property
    def socket(self) -> str:
        """Where the home's node serves commands."""
        return f"unix:{self.root / 'control.sock'}"

    def credentials(self) -> Credentials:
        """What the home was made with."""
        try:
            return decode(Credentials, _read(self.root, "papers"), size_max=_FILE_SIZE_MAX)
        except (OSError, FormatError):
            raise HomeError(
                f"The data directory {self.root} is damaged: its file 'papers' cannot be read.",
                "Restore it from a backup.",
            ) from None

    def device(self) -> DeviceKey:
        return DeviceKey(_read_secret(self.original or self.root, "keys/device", ENTROPY_SIZE))

    def secret(self) -> bytes:
        """The network secret, 32 bytes."""
        return _read_secret(self.original or self.root, "keys/network", 32)

    @property
    def keystore_file(self) -> Path:
        return (self.original or self.root) / _KEYSTORE

    def keystore(self) -> Keystore:
        """The keystore, unopened; raises what `parse_keystore` raises."""
        try:
            return parse_keystore(_read(self.original or self.root, _KEYSTORE, KEYSTORE_SIZE_MAX + 1))
        except OSError as error:
            raise HomeError(
                f"The keystore {self.keystore_file} cannot be read: {reason_of(error)}.", REWRITE_KEYSTORE
            ) from None

    def intact_keystore(self) -> Keystore | None:
        """Return the keystore, unopened; None if it is missing, cannot be parsed, or is known to be another owner's."""
        try:
            keystore = self.keystore()
            if isinstance(keystore, OpenKeystore):
                keystore.reveal(self.owner)
        except (HomeError, LockedError):
            return None
        return keystore

    def replace_keystore(self, before: Keystore | None, after: Keystore) -> None:
        """Put `after` in the place of `before`, durably: whatever happens, one of them lies there, whole.

        Raises `RefusedError` if `intact_keystore` is not `before` any more, which changes nothing.
        """
        from capsa.stores.ownership import write_file

        with folder_locked(self.keystore_file.parent):
            if self.intact_keystore() != before:
                raise RefusedError("The passphrase was changed by another command meanwhile.", "Try again.")
            write_file(self.keystore_file, after.encode())

    def _forget_draft(self) -> None:
        """Remove what a killed change of the keystore left behind: it may hold keys that are locked by now."""
        with suppress(OSError), folder_locked(self.root / "keys", wait=False):
            for draft in (self.root / "keys").glob("*.new"):
                draft.unlink()

    @property
    def holder(self) -> int | None:
        """The process that held the lock last; None if that is unknown."""
        try:
            return int(_read(self.root, "lock", _NUMBER_SIZE_MAX))
        except (HomeError, OSError, ValueError):
            return None

    def is_held(self) -> bool:
        """Whether a process holds the home's lock."""
        return is_locked(self.root / "lock")

    @contextmanager
    def locked(self, *, until_exit: bool = False) -> Iterator[None]:
        """Hold the home's lock: one process a home talks to the network. `HomeInUseError` if another has it,
        `HomeError` if this user may not use all of the home. With `until_exit` it is held until the process ends.
        """
        from capsa.stores.ownership import open_or_create

        try:
            descriptor = open_or_create(self.root / "lock")
        except PermissionError as error:
            raise access_error(self.root, [self.root / "lock"], error) from None
        except OSError as error:
            if error.errno != errno.EROFS:
                raise
            raise DiskError(
                f"The disk of the data directory {self.root} is mounted read-only.",
                "Mount it for writing again. The system log shows whether the disk failed.",
            ) from None
        try:
            try:
                lock_file(descriptor)
            except OSError as error:
                if error.errno in _NO_LOCKS:
                    raise HomeError(
                        f"The disk of the data directory {self.root} cannot lock files, so two nodes could damage the "
                        "data directory.",
                        "Move the data directory to a disk of this computer.",
                    ) from None
                if not isinstance(error, BlockingIOError):
                    raise
                holder = _read_number(descriptor)
                who = f"process {holder}" if holder else "another process"
                hint = "Wait until it exits." + at_terminal(
                    "`capsa stop` stops a node, and Ctrl-C or unmounting stops a mount."
                )
                raise HomeInUseError(f"The data directory {self.root} is in use by {who}.", hint) from None
            check_access(self.root)
            _write_number(descriptor, os.getpid())
            self._forget_draft()
            if until_exit:
                os.dup(descriptor)  # a lock lasts until its last descriptor is closed
            yield
        finally:
            os.close(descriptor)


def expand_tilde(path: str) -> Path:
    """Return a path with `~` or `~user` replaced by that home folder; `UsageError` if there is no such user."""
    try:
        return Path(path).expanduser()
    except RuntimeError:
        raise UsageError(f"{path} refers to the home directory of an unknown user.", "Write ~/ for your own.") from None


def home_folder(home: str | os.PathLike[str] | None) -> Path:
    """Return the folder given, else the one in `CAPSA_HOME`, else the platform's place for data; absolute."""
    if home == "":  # a variable that is not set: the default home is not meant
        raise UsageError("The name of the data directory is empty.", "Name a folder, or give None for the default.")
    named = os.fspath(home) if home is not None else os.environ.get("CAPSA_HOME")
    if named:
        return expand_tilde(with_tilde(named)).absolute()
    return default_home()


def default_home() -> Path:
    """Return the platform's place for data. For a user without a home folder, it may raise `RuntimeError`."""
    from capsa.platform.machine.app_data import lasting_data_folder

    return lasting_data_folder("capsa", mark="keys")


def _check_path(root: Path) -> None:
    """Raise `HomeError` where the databases of a home could not be opened."""
    path, hint = os.fsencode(root), at_terminal("Choose another with --home.")
    if len(path) > _PATH_SIZE_MAX:
        raise HomeError(
            f"The path {root} is too long for a data directory: it has {len(path)} bytes, and {_PATH_SIZE_MAX} are "
            "allowed.",
            hint,
        )
    try:
        path.decode()
    except UnicodeDecodeError:
        raise HomeError(f"The path {root} is not UTF-8, so it cannot be a data directory.", hint) from None


def _make_root(root: Path) -> None:
    """Create the folder for a new home unless it exists; `HomeError` if Windows would delete it with an app."""
    import tempfile

    from capsa.platform.machine.app_data import place_in_package
    from capsa.stores.ownership import make_folder

    if root.is_dir():
        return
    make_folder(root)  # only a folder that exists shows whether Windows redirects it
    if (real := place_in_package(root)) and not root.is_relative_to(tempfile.gettempdir()):
        root.rmdir()
        raise HomeError(
            f"Windows would keep the data directory in {real}, and delete it when that app is reset or uninstalled.",
            at_terminal("Choose a folder outside AppData with --home."),
        )


def _make_private(root: Path) -> None:
    """A folder for this user alone; one that other things lie in keeps its permissions."""
    if not {path.name for path in root.iterdir()} - _UNFINISHED:
        with suppress(OSError):  # a memory stick has no permissions, as 'capsa doctor' tells
            make_private(root)


def _read_number(descriptor: int) -> int | None:
    from capsa.platform.durable_files import read_at

    text = read_at(descriptor, 0, _NUMBER_SIZE_MAX).strip()
    return int(text) if text.isdigit() else None


def _write_number(descriptor: int, number: int) -> None:
    """For people to read: a disk that has no room for it is no reason to fail."""
    from capsa.platform.durable_files import write_at

    with suppress(OSError):
        write_at(descriptor, 0, [f"{number:>{_NUMBER_SIZE_MAX}}".encode()])


def note_words_shown(root: Path) -> None:
    """Remember that the recovery words were shown. If the disk refuses that, the status goes on warning."""
    from capsa.stores.ownership import write_file

    with suppress(OSError):
        if read_note(root, WORDS_FILE) != SHOWN:
            write_file(root / WORDS_FILE, SHOWN)


def read_note(root: Path, name: str, size_max: int = _FILE_SIZE_MAX) -> bytes:
    """Return the first bytes of a file that a home can do without; none if it cannot be read."""
    try:
        return _read(root, name, size_max)
    except (OSError, HomeError):
        return b""


def _read(root: Path, name: str, size_max: int = _FILE_SIZE_MAX) -> bytes:
    try:
        with open(root / name, "rb", opener=lambda path, _: open_file(path)) as file:
            return file.read(size_max)
    except PermissionError as error:
        raise access_error(root, [root / name], error) from None


def _read_json(root: Path, name: str) -> dict[str, Any]:
    try:
        value = json.loads(_read(root, name))
    except FileNotFoundError:
        hint = at_terminal(
            "Create one with `capsa init`, `capsa join` or `capsa recover`, or select another with --home."
        )
        raise HomeError(f"There is no data directory in {root}.", hint) from None
    except (OSError, ValueError):
        raise HomeError(
            f"The data directory {root} is damaged: {name} cannot be read.", "Restore it from a backup."
        ) from None
    if not isinstance(value, dict):
        raise HomeError(
            f"The data directory {root} is damaged: {name} is not a JSON object.", "Restore it from a backup."
        )
    return value


def _read_secret(root: Path, name: str, size: int) -> bytes:
    try:
        return _exactly(from_base32(_read(root, name).decode().strip()), size)
    except (OSError, ValueError):
        raise HomeError(
            f"The key file {name} of this data directory cannot be read.", "Restore it from a backup."
        ) from None


def _exactly(data: bytes, size: int) -> bytes:
    if len(data) != size:
        raise ValueError("wrong length")
    return data


def check_access(root: Path) -> None:
    """Raise `HomeError` if this user may not use all files of the home in `root`, before any of them counts as lost.

    A command that was run as root, or a copied disk, leaves files of other users.
    """
    if barred := [*_barred(root, _READ, write=False), *_barred(root, _WRITTEN, write=not disk_space(root).read_only)]:
        raise access_error(root, barred)


def check_working_folders(root: Path) -> None:
    """Raise `HomeError` if this user may not use a folder or a lock that an earlier command left in the home."""
    write = not disk_space(root).read_only
    if barred := [path for pattern in _WORKING for path in root.glob(pattern) if not may_use(path, write=write)]:
        raise access_error(root, barred)


def access_error(root: Path, barred: Sequence[Path], cause: OSError | None = None) -> HomeError:
    """Return the error that says why this user may not use some files of a home."""
    from capsa.core.health.diagnosis.home import no_access  # here, since every command loads this module

    if cause is not None and cause.errno == errno.EPERM:  # neither chmod nor chown would help
        return HomeError(f"{barred[0]} cannot be used: {reason_of(cause)}.", "Check whether the system protects it.")
    owner, user = _owner(barred[0]), current_user()
    return no_access(
        str(root),
        [str(path.relative_to(root)) for path in barred],
        owner=user_name(owner),
        user=user_name(user),
        others_home=user not in (_owner(root), _owner(root.parent)),
        uses_acls=USES_ACLS,
    )


def _barred(root: Path, names: Sequence[str], *, write: bool) -> list[Path]:
    """Return those of these files, and of the files in these folders, that this user may not use so."""
    return [
        path
        for name in names
        for path in _with_content(root / name)
        if not may_use(path, write=write) and path.exists()
    ]


def _with_content(path: Path) -> Iterator[Path]:
    yield path
    for folder, folders, files in os.walk(path):
        yield from (Path(folder, each) for each in (*folders, *files))


def _owner(path: Path) -> User:
    """Return the user who owns a file; if it cannot be seen, the owner of the folder that hides it."""
    while True:
        try:
            return owner_of(path)
        except OSError:
            if path == path.parent:
                raise
            path = path.parent
