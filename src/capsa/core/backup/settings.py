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
    """A folder to keep under a key: `every` so many seconds, or `at` so many minutes after local midnight.

    With `watch`, changes are stored soon, and those that were not noticed within the hour. `named` is whether the owner
    chose the key. `exclude` takes patterns of gitignore(5). With `mirror`, what is gone leaves the current view.
    `copies` to `after` are the options of `capsa backup`; `forget` takes the place of the home's rules. The node leaves
    a `stopped` folder alone. What it stores of a `movable` one may be packed anew, as all that `capsa backup` stores.
    """

    folder: str
    key: str
    every: int = DAY
    at: int | None = None
    watch: bool = False
    exclude: tuple[str, ...] = ()
    one_file_system: bool = False
    named: bool = False
    mirror: MirrorLimit | None = None
    copies: int | None = None
    retain: str = ""
    caches: bool = True
    local_copy: str = "yes"
    before: str = ""
    after: str = ""
    forget: KeepRules | None = None
    stopped: bool = False
    movable: bool = False
    exclude_file: tuple[str, ...] = ()
    """The paths of restic's exclude files, which each run reads; `~` is the user's home directory."""
    exclude_if_present: tuple[str, ...] = ()
    exclude_larger_than: int | None = None
    stdin_from: str = ""
    """A command whose output is backed up as if it were the file `folder`. It runs in the folder above that."""
    download_cloud_files: bool = False
    """Whether cloud placeholders are read, which downloads them."""


def is_tag(text: str) -> bool:
    """Whether a text can stand in `exclude_if_present`: a relative path, maybe with a colon and the first bytes."""
    return {"", ".", ".."}.isdisjoint(text.partition(":")[0].split("/")) and "\0" not in text


def parse_every(text: str) -> int:
    """Return the seconds between two runs; `UsageError`."""
    low, high = EVERY_SECONDS
    if not low <= (every := parse_duration(text)) <= high:
        raise UsageError(f"A backup cannot run every {text}.", f"Give {show_seconds(low)} to {show_seconds(high)}.")
    return every
