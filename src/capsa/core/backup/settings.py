"""The settings of one backup, which come from the options of `capsa backup` or from a `[[keep]]` table."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.core.files.mirror import MirrorLimit
from capsa.core.snapshots.rules import KeepRules
from capsa.core.text.quantities import parse_duration, show_seconds
from capsa.errors import UsageError

DAY: Final = 86400
FOLDERS_MAX: Final = 100
EVERY_SECONDS: Final = (60, 366 * DAY)
"""The shortest and the longest time between two runs."""
LOCAL_COPY: Final = ("auto", "yes", "no")


class BackupSettings(Struct, frozen=True):
    """What a backup stores, how it does so, and when it is repeated.

    A running node of the previous release sends these fields by name to its child processes. So a field cannot be
    renamed, and a new field needs a default.
    """

    folder: str
    """The absolute path of the folder or file to back up."""
    key: str
    """The stored path of the folder."""
    every: int = DAY
    """The seconds between two scheduled runs, unless `at` is set."""
    at: int | None = None
    """The time of a daily run, in minutes after local midnight."""
    watch: bool = False
    """Whether changes are stored soon after they are made. Unreported changes are stored within an hour."""
    exclude: tuple[str, ...] = ()
    """The patterns of the files to leave out, in the syntax of gitignore(5)."""
    one_file_system: bool = False
    """Whether to skip other file systems that are mounted inside the folder."""
    named: bool = False
    """Whether the user chose the stored path. Only then may it already have another computer's files."""
    mirror: MirrorLimit | None = None
    """How many deleted files one run may remove from the catalog; None if deleted files stay in it."""
    copies: int | None = None
    """The number of remote copies. If it is not set, the owner's default applies."""
    retain: str = ""
    """For how long the stored files cannot be removed, such as `30d`; empty for no such protection."""
    caches: bool = True
    """Whether to include folders that contain a `CACHEDIR.TAG`."""
    local_copy: str = "yes"
    """Whether to keep a local copy: `auto`, `yes` or `no`."""
    before: str = ""
    """A shell command to run before the backup. If it fails, nothing is stored."""
    after: str = ""
    """A shell command to run after the backup, even if that failed."""
    forget: KeepRules | None = None
    """The keep rules for this folder's snapshots, which replace the `[forget]` table."""
    stopped: bool = False
    """Whether the user has stopped the schedule."""
    movable: bool = False
    """Whether compaction may repack the files of scheduled runs, which invalidates their caps (share tokens)."""
    exclude_file: tuple[str, ...] = ()
    """The paths of restic's exclude files, which each run reads; `~` is the user's home directory."""
    exclude_if_present: tuple[str, ...] = ()
    """The names of marker files, as `NAME` or `NAME:TEXT`, that exclude the folder which contains them."""
    exclude_larger_than: int | None = None
    """The size in bytes above which a file is left out."""
    stdin_from: str = ""
    """A command whose output is backed up as if it were the file `folder`. It runs in the folder above that."""
    download_cloud_files: bool = False
    """Whether cloud placeholders are read, which downloads them."""
    reread_weekly: bool = False
    """Whether the files on a file system without change times are read only once a week if they look unchanged."""


def is_tag(text: str) -> bool:
    """Whether a text is a valid `exclude_if_present` value: a relative path, optionally followed by `:TEXT`."""
    return {"", ".", ".."}.isdisjoint(text.partition(":")[0].split("/")) and "\0" not in text


def parse_every(text: str) -> int:
    """Parse the interval of a scheduled backup into seconds. Raises `UsageError` if it is out of range."""
    low, high = EVERY_SECONDS
    if not low <= (every := parse_duration(text)) <= high:
        raise UsageError(f"A backup cannot run every {text}.", f"Give {show_seconds(low)} to {show_seconds(high)}.")
    return every
