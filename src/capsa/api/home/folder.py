"""The data directory, which holds one computer's keys, settings and block store.

    home.json        format version, network, owner, node and name; written last, which makes creation atomic
    keys/device      the seed of the device key
    keys/network     the network secret
    keys/owner.json  the keystore: the owner's entropy, optionally encrypted with a passphrase
    recovery.shown   whether the recovery words were shown; earlier releases did not write it
    capsa.toml       the settings, including the saved options of `capsa up`
    state.db         the node's state that cannot be rebuilt
    papers           the membership statements and addresses with which the directory was created
    store/           the block store's segments and index
    lock             locked by the process that runs the node
    control.sock     the node's control socket
    names/           the index of file names; may be deleted
    pieces.db        the index of pieces in packs; may be deleted
    spent            the index of catalog pages without files; may be deleted
    access.json      the access keys for programs
    access.removed   the ids of removed shared access keys
    uploads/         unfinished uploads of release 0.6.0, until they are imported
    kept.json        when the scheduled backups ran
    invited.until    when the last invite that was made here expires
    joining.json     the outcome of the web UI's last attempt to join a friend
    drill.json       the results of the last drills
    checksums/       the checksums of warnings, choices and cached state
    http.token       the token for the HTTP API
    http.address     the address of the HTTP server; likewise s3.address and dav.address

All secrets are in files of mode 0600, in folders of mode 0700.
"""

from __future__ import annotations

import errno
import json
import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import at_terminal
from capsa.api.home.hosting import check_may_host, hosting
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
    from_os_error,
    reason_of,
)
from capsa.platform.files import PLAIN_PATH_LENGTH_MAX, open_file
from capsa.platform.locks import FOLDER_LOCK_FILE, file_locked, folder_locked, is_locked, lock_file
from capsa.platform.privacy import (
    USES_ACLS,
    User,
    current_user,
    is_private,
    is_reachable_by_others,
    make_private,
    may_use,
    owner_of,
    user_name,
)
from capsa.platform.space import disk_space
from capsa.platform.status import is_directory, path_exists, read_status

if TYPE_CHECKING:
    from capsa.core.members.former import NetworkIdentity

FORMAT = 1
CONVERTED_FORMAT: Final = 2
"""The format of a data directory whose store may have the records of several networks."""
_FILE_SIZE_MAX = 1024 * 1024
_KEYSTORE = "keys/owner.json"
_CHANGING: Final = "changing networks"
SAVED_FILE: Final = "passphrase.saved"
"""The file with the passphrase, if the owner let capsa save it for scheduled backups. It is never backed up."""
WORDS_FILE: Final = "recovery.shown"
SHOWN: Final = b"shown"
NOT_SHOWN: Final = b"not shown"
_UNFINISHED = {"keys", "store", "papers", "capsa.toml", WORDS_FILE, FOLDER_LOCK_FILE}
"""The entries with which a folder still counts as unused: remains of an interrupted setup, and prepared settings."""
_NO_LOCKS = (errno.ENOLCK, errno.ENOSYS, errno.ENOTSUP, errno.EOPNOTSUPP, errno.EINVAL)
"""The error numbers with which network file systems report that they do not support locks."""
_NUMBER_SIZE_MAX = 20
_BUSY_MILLISECONDS: Final = 10_000
_PATH_SIZE_MAX = min(480, PLAIN_PATH_LENGTH_MAX - 90)
"""The maximum length of a data directory's path, in bytes.

SQLite limits a database's full path, including its suffixes, to 512 bytes. On Windows, the longest names in a data
directory must also fit into an ordinary path.
"""
_NEED_READ_ACCESS: Final = ("home.json", "papers", "keys")
"""The entries of a data directory that need only read permission. Careful users write-protect them."""
_NEED_WRITE_ACCESS: Final = ("lock", "control.sock", "state.db", "state.db-wal", "state.db-shm", "store")
"""The entries of a data directory that the node must be able to write. Unrelated files there are not checked."""
_WORKING: Final = ("folders", "names", "requests", "snapshots", "snapshots/*lock", "thumbnails", "uploads", "watches")
"""Patterns of the folders and locks that commands create on first use. A node can run without access to them."""


class Credentials(msgspec.Struct, frozen=True, array_like=True):
    """Signed statements that prove (or, for a joiner, will prove) membership, and addresses of members."""

    statements: tuple[bytes, ...]
    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True, repr=False)
class HomeContents:
    """The identity and secrets that are written to a new data directory."""

    network: NetworkId
    secret: bytes
    entropy: bytes
    device_seed: bytes
    name: str
    credentials: Credentials
    sealed: SealedKeystore | None = None
    """The passphrase-encrypted keystore; None to store the owner's entropy unencrypted."""
    has_words: bool = True
    """Whether the owner has the recovery words already."""


class DataDirectory(Struct, frozen=True):
    """An existing data directory. Secrets are read on demand, and only commands read the owner's keys."""

    root: Path
    network: NetworkId
    owner: OwnerId
    node: NodeId
    name: str
    original: Path | None = None
    """The real data directory if this is a temporary copy, else None. Keys are read from there and never copied."""
    has_changed_networks: bool = False
    """Whether a change of networks was ever begun here."""
    is_changing_networks: bool = False
    """Whether a change of networks was begun, so that `state.db` may have a newer identity than the files."""
    new_identity: NetworkIdentity | None = None
    """The identity that an unfinished change of networks has committed. It takes the place of the files."""

    @classmethod
    def create(cls, root: Path, new: HomeContents) -> DataDirectory:
        """Create a data directory. Raises `RefusedError` if one exists, and `HomeError` if the folder is unusable."""
        # Imported lazily here and below, since a command that only reads the directory needs no store.
        from capsa.stores.ownership import make_folder, write_file

        _check_path(root)
        owner, device = OwnerKeys.from_entropy(new.entropy), DeviceKey(new.device_seed)
        home = cls(root, new.network, owner.owner, device.node, new.name)
        try:
            _make_root(root)
            _make_private(root)
            # The lock keeps two concurrent setups from mixing their keys.
            with folder_locked(root):
                if cls.exists(root):
                    raise RefusedError(
                        f"There is already a data directory in {root}.",
                        at_terminal("Choose another folder with --home."),
                    )
                _make_key_folder(root)
                make_folder(root / "store")
                write_file(root / "keys" / "device", to_base32(new.device_seed).encode())
                write_file(root / "keys" / "network", to_base32(new.secret).encode())
                write_file(root / _KEYSTORE, (new.sealed or OpenKeystore(new.entropy)).encode())
                write_file(root / WORDS_FILE, SHOWN if new.has_words else NOT_SHOWN)
                write_file(root / "papers", encode(new.credentials))
                home._write_facts()
        except OSError as error:
            if error.errno in (errno.ENOSPC, errno.EDQUOT):
                raise NoSpaceError(
                    f"The disk is full, and {root} cannot be created.", at_terminal("Free some space, or use --home.")
                ) from None
            raise HomeError(
                f"The data directory {root} cannot be created: {reason_of(error)}.",
                at_terminal("Choose another with --home."),
            ) from None
        return home

    def _write_facts(self) -> None:
        from capsa.stores.ownership import write_file

        facts = {
            "format": CONVERTED_FORMAT if self.has_changed_networks else FORMAT,
            "network": format_id(self.network),
            "owner": format_id(self.owner),
            "node": format_id(self.node),
            "name": self.name,
            **({_CHANGING: True} if self.is_changing_networks else {}),
        }
        write_file(self.root / "home.json", json.dumps(facts, indent=1).encode())

    @staticmethod
    def exists(root: Path) -> bool:
        """Whether the folder has a data directory, even a damaged one. Raises `HomeError` if permission is denied."""
        try:
            return path_exists(root / "home.json")
        except PermissionError as error:
            raise access_error(root, [root / "home.json"], error) from None

    @classmethod
    def open(cls, root: Path) -> DataDirectory:
        """Open a data directory. Raises `HomeError` if it is missing, damaged or of a newer format."""
        _check_path(root)
        facts = _read_json(root, "home.json")
        try:
            if int(facts["format"]) > CONVERTED_FORMAT:
                raise HomeError(
                    f"The data directory {root} was made by a newer capsa.", "Update capsa on this computer."
                )
            home = cls(
                root,
                NetworkId(parse_id(facts["network"])),
                OwnerId(parse_id(facts["owner"])),
                NodeId(parse_id(facts["node"])),
                str(facts["name"]),
                has_changed_networks=int(facts["format"]) == CONVERTED_FORMAT,
                is_changing_networks=bool(facts.get(_CHANGING)),
            )
        except AttributeError, KeyError, TypeError, ValueError, UsageError:
            raise HomeError(
                f"The data directory {root} is damaged: home.json cannot be read.", "Restore it from a backup."
            ) from None
        identity = _read_committed_identity(root) if home.is_changing_networks else None
        return home if identity is None else replace(home, network=identity.network, new_identity=identity)

    def begin_network_change(self) -> None:
        """Lock earlier releases out, and let `open` look for a new identity in `state.db`. Hold the lock."""
        replace(self, has_changed_networks=True, is_changing_networks=True)._write_facts()

    def finish_network_change(self) -> None:
        """Copy the identity that a change of networks has committed, if any, into the files. Hold the lock.

        If the disk refuses that, `open` goes on reading the identity from `state.db`.
        """
        from capsa.stores.ownership import write_file

        # The directory is read again, because it may have changed while this process waited for the lock.
        home = DataDirectory.open(self.root)
        with suppress(OSError):
            if home.new_identity is not None:
                write_file(self.root / "keys" / "network", to_base32(home.secret()).encode())
                write_file(self.root / "papers", encode(home.credentials()))
            if home.is_changing_networks:
                replace(home, is_changing_networks=False)._write_facts()

    @property
    def socket(self) -> str:
        """Return the address of the node's control socket."""
        return f"unix:{self.root / 'control.sock'}"

    def credentials(self) -> Credentials:
        """Read the membership statements and peer addresses with which the data directory was created."""
        if self.new_identity is not None:
            return Credentials(self.new_identity.statements, self.new_identity.addresses)
        try:
            return decode(Credentials, _read(self.root, "papers"), size_max=_FILE_SIZE_MAX)
        except OSError, FormatError:
            raise HomeError(
                f"The data directory {self.root} is damaged: its file 'papers' cannot be read.",
                "Restore it from a backup.",
            ) from None

    def device(self) -> DeviceKey:
        return DeviceKey(_read_secret(self.original or self.root, "keys/device", ENTROPY_SIZE))

    def identify_files(self) -> bytes:
        """Return a value that changes when the files of the data directory are copied, or restored from a backup.

        A restore either replaces `state.db`, or rewrites all files in place, including a key that capsa never changes.
        """
        try:
            state, key = (read_status(self.root / name) for name in ("state.db", "keys/device"))
        except OSError as error:
            raise from_os_error(error, "The data directory cannot be read") from None
        return f"{state.st_ino} {key.st_ctime_ns}".encode()

    def secret(self) -> bytes:
        """The network secret, 32 bytes."""
        if self.new_identity is not None:
            return self.new_identity.secret
        return _read_secret(self.original or self.root, "keys/network", 32)

    @property
    def keystore_file(self) -> Path:
        return (self.original or self.root) / _KEYSTORE

    def keystore(self) -> Keystore:
        """Read the keystore without unlocking it. Raises `HomeError`, or any error of `parse_keystore`."""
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
        except HomeError, LockedError:
            return None
        return keystore

    def replace_keystore(self, before: Keystore | None, after: Keystore) -> None:
        """Replace the keystore atomically and durably, as a compare-and-swap.

        `before` is the expected result of `intact_keystore`. If that differs, nothing changes and `RefusedError` is
        raised.
        """
        from capsa.stores.ownership import write_file

        with folder_locked(self.keystore_file.parent):
            if self.intact_keystore() != before:
                raise RefusedError("The passphrase was changed by another command meanwhile.", "Try again.")
            write_file(self.keystore_file, after.encode())

    def _remove_keystore_drafts(self) -> None:
        """Delete the temporary files of an interrupted keystore change, since they may contain unencrypted keys."""
        with suppress(OSError), folder_locked(self.root / "keys", wait=False):
            for draft in (self.root / "keys").glob("*.new"):
                draft.unlink()

    @property
    def holder(self) -> int | None:
        """Return the id of the process that last held the data directory's lock; None if it is unknown."""
        try:
            return int(_read(self.root, "lock", _NUMBER_SIZE_MAX))
        except HomeError, OSError, ValueError:
            return None

    def is_held(self) -> bool:
        """Whether a process holds the data directory's lock."""
        return is_locked(self.root / "lock")

    @contextmanager
    def locked(self, *, until_exit: bool = False) -> Iterator[None]:
        """Hold the data directory's lock, which ensures that only one process runs its node.

        If `until_exit` is true, the lock is held until the process exits. Raises `HomeInUseError` if another process
        has the lock, and `HomeError` if this user lacks permission for some of the files.
        """
        from capsa.stores.ownership import open_or_create

        check_may_host(self.root)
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
        with ExitStack() as held:
            held.callback(os.close, descriptor)
            try:
                if until_exit:
                    lock_file(descriptor)
                else:
                    held.enter_context(file_locked(descriptor))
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
            held.enter_context(hosting(self.root))
            check_access(self.root)
            _write_number(descriptor, os.getpid())
            self._remove_keystore_drafts()
            if self.is_changing_networks:
                self.finish_network_change()
            if until_exit:
                # The duplicate is never closed, so the lock is held until the process exits.
                os.dup(descriptor)
            yield


def expand_tilde(path: str) -> Path:
    """Expand `~` or `~user` at the start of a path. Raises `UsageError` if there is no such user."""
    try:
        return Path(path).expanduser()
    except RuntimeError:
        raise UsageError(f"{path} refers to the home directory of an unknown user.", "Write ~/ for your own.") from None


def home_folder(home: str | os.PathLike[str] | None) -> Path:
    """Return the data directory's absolute path: the argument, else `CAPSA_HOME`, else the platform's default."""
    # An empty name usually comes from an unset variable, and must not select the default.
    if home == "":
        raise UsageError("The name of the data directory is empty.", "Name a folder, or give None for the default.")
    named = os.fspath(home) if home is not None else os.environ.get("CAPSA_HOME")
    if named:
        return expand_tilde(with_tilde(named)).absolute()
    return default_home()


def default_home() -> Path:
    """Return the platform's default data directory.

    May raise `RuntimeError` if the user's home directory is unknown.
    """
    from capsa.platform.machine.app_data import lasting_data_folder

    return lasting_data_folder("capsa", mark="keys")


def _check_path(root: Path) -> None:
    """Raise `HomeError` if SQLite could not open databases under a path, because it is too long or not UTF-8."""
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
    """Create the folder for a new data directory; `HomeError` if Windows redirects it into an app's own storage."""
    import tempfile

    from capsa.platform.machine.app_data import place_in_package
    from capsa.stores.ownership import make_folder

    if is_directory(root):
        return
    # The folder is created first, because a redirection by Windows shows only for a folder that exists.
    make_folder(root)
    if (real := place_in_package(root)) and not root.is_relative_to(tempfile.gettempdir()):
        root.rmdir()
        raise HomeError(
            f"Windows would keep the data directory in {real}, and delete it when that app is reset or uninstalled.",
            at_terminal("Choose a folder outside AppData with --home."),
        )


def _make_private(root: Path) -> None:
    """Restrict a folder's permissions to the current user, unless the folder contains unrelated files."""
    if not {path.name for path in root.iterdir()} - _UNFINISHED:
        # Some file systems, such as those of USB sticks, have no permissions. `_make_key_folder` checks the result.
        with suppress(OSError):
            make_private(root)


def _make_key_folder(root: Path) -> None:
    """Create the folder for a new data directory's keys; `HomeError` if its disk cannot keep other users out."""
    from capsa.stores.ownership import make_folder

    keys = root / "keys"
    make_folder(keys)
    if not is_private(keys):
        with suppress(OSError):
            make_private(keys)
    if not is_private(keys) and is_reachable_by_others(keys):
        with suppress(OSError):
            keys.rmdir()
        raise HomeError(
            f"Other users of this computer could read your keys in {root}, because its disk has no file permissions.",
            at_terminal(
                "Choose another disk with --home, or mount this one for your user only. It can still be a target."
            ),
        )


def _read_number(descriptor: int) -> int | None:
    from capsa.platform.durable_files import read_at

    text = read_at(descriptor, 0, _NUMBER_SIZE_MAX).strip()
    return int(text) if text.isdigit() else None


def _write_number(descriptor: int, number: int) -> None:
    """Write a process id to the lock file.

    Errors, such as a full disk, are ignored, since the id is only informative.
    """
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
    """Read an optional file of the data directory, up to a size limit; return empty bytes if it cannot be read."""
    try:
        return _read(root, name, size_max)
    except OSError, HomeError:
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
    except OSError, ValueError:
        raise HomeError(
            f"The data directory {root} is damaged: {name} cannot be read.", "Restore it from a backup."
        ) from None
    if not isinstance(value, dict):
        raise HomeError(
            f"The data directory {root} is damaged: {name} is not a JSON object.", "Restore it from a backup."
        )
    return value


def _read_committed_identity(root: Path) -> NetworkIdentity | None:
    """Read the identity that the last change of networks has saved in `state.db`; None if none has got that far."""
    # These imports are deferred because they are needed only during a change of networks, or after an interrupted one.
    import apsw

    from capsa.core.members.former import IDENTITY_KEY, IDENTITY_SIZE_MAX, NetworkIdentity

    try:
        with closing(apsw.Connection(str(root / "state.db"), apsw.SQLITE_OPEN_READWRITE)) as database:
            database.set_busy_timeout(_BUSY_MILLISECONDS)
            row = database.execute("SELECT value FROM meta WHERE key = ?", (IDENTITY_KEY,)).fetchone()
        return decode(NetworkIdentity, row[0], size_max=IDENTITY_SIZE_MAX, grows=True) if row else None
    except (apsw.Error, FormatError) as error:
        raise HomeError(
            f"A change of networks in {root} is unfinished, and state.db cannot be read: {error}.",
            "Check that its disk is writable and has free space, and try again.",
        ) from None


def _read_secret(root: Path, name: str, size: int) -> bytes:
    try:
        return _check_length(from_base32(_read(root, name).decode().strip()), size)
    except OSError, ValueError:
        raise HomeError(
            f"The key file {name} of this data directory cannot be read.", "Restore it from a backup."
        ) from None


def _check_length(data: bytes, size: int) -> bytes:
    if len(data) != size:
        raise ValueError("wrong length")
    return data


def check_access(root: Path) -> None:
    """Raise `HomeError` if this user lacks permission for files of the data directory.

    The check keeps inaccessible files from being taken for lost.

    A command that was run as root, or a copied disk, leaves files of other users.
    """
    if barred := [
        *_find_inaccessible(root, _NEED_READ_ACCESS, write=False),
        *_find_inaccessible(root, _NEED_WRITE_ACCESS, write=not disk_space(root).read_only),
    ]:
        raise access_error(root, barred)


def check_working_folders(root: Path) -> None:
    """Raise `HomeError` if this user lacks permission for a working folder or lock file in the data directory."""
    write = not disk_space(root).read_only
    if barred := [path for pattern in _WORKING for path in root.glob(pattern) if not may_use(path, write=write)]:
        raise access_error(root, barred)


def access_error(root: Path, barred: Sequence[Path], cause: OSError | None = None) -> HomeError:
    """Return the error that explains why this user cannot access some files of the data directory."""
    # This import is deferred because every command loads this module.
    from capsa.core.health.diagnosis.home import no_access

    # `EPERM` does not come from the file's mode or owner, so advice to run chmod or chown would not help.
    if cause is not None and cause.errno == errno.EPERM:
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


def _find_inaccessible(root: Path, names: Sequence[str], *, write: bool) -> list[Path]:
    """Return the paths in and below the named entries for which this user lacks the required permission."""
    paths = (path for name in names for path in _walk_paths(root / name))
    # A path that cannot be examined is left out, because its folder is in the result.
    return [path for path in paths if not may_use(path, write=write) and os.path.exists(path)]


def _walk_paths(path: Path) -> Iterator[Path]:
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
