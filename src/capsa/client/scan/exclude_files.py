"""Read exclude files as restic does (`capsa.core.files.restic_patterns`)."""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Final

from capsa.advice import at_terminal
from capsa.client.files.disk_paths import status_of
from capsa.client.scan.exclusions import IGNORE_SIZE_MAX, decode_patterns, folded, rooted
from capsa.core.files.gitignore import MalformedPatternError
from capsa.core.files.restic_patterns import ResticPatterns, expand_variables, with_alias
from capsa.errors import UsageError, from_os_error
from capsa.platform.folders import HAS_WINDOWS_NAMES
from capsa.platform.pipes import is_descriptor_path

_ALWAYS_SET: Final = ("HOME", "USER", "LOGNAME", "USERPROFILE", "USERNAME", "APPDATA", "LOCALAPPDATA")
MISSING_HINT: Final = at_terminal(
    "If a schedule names it, create the file, or give the schedule again with --exclude-file ''."
)


class ExcludedFileError(UsageError):
    """A single file was named as the source of a backup, and the exclusions of that backup leave it out."""


class ExcludeFiles:
    """The exclude files of one command. Each is read only once, since a pipe would be empty the second time."""

    def __init__(self) -> None:
        self._contents: dict[str, bytes] = {}

    def patterns_for(
        self, paths: Sequence[str], source: str, warn: Callable[[str], None], *, for_node: bool = False
    ) -> tuple[str, ...]:
        """Read exclude files, and return their patterns for a backup of the absolute path `source`.

        `warn` is called for lines that are probably mistakes. Raises `CapsaError` if a file cannot be read, has an
        invalid pattern, or would exclude the whole source. With `for_node`, for a scheduled backup, it also raises if
        the patterns depend on this shell.
        """
        patterns = [one for path in paths for one in _parse(self._read(path), path, warn, for_node=for_node)]
        if not patterns:
            return ()
        _check_patterns(patterns, source)
        folder = source if os.path.isdir(source) else os.path.dirname(source)  # noqa: PTH120 - it keeps a string
        lasting = _with_aliases(patterns, folder, [os.path.realpath(folder), _path_via_variable("HOME", folder)])
        extended = _with_aliases(lasting, folder, [_path_via_variable("PWD", folder)])
        if for_node and {*extended} != {*lasting}:
            hint = f"A schedule knows the folder as {folder}, so write that path into the file."
            raise UsageError(f"An exclude file names files through a link in {os.environ['PWD']}.", hint)
        if extended != patterns:
            _check_patterns(extended, source)
        # Duplicates are removed from the front, because the last matching pattern decides.
        return tuple(reversed(dict.fromkeys(reversed(extended))))

    def forget_regular_files(self) -> None:
        """Read all files but pipes again when they are next needed, since a command may have rewritten them."""
        self._contents = {path: content for path, content in self._contents.items() if is_transient(path)}

    def _read(self, path: str) -> str:
        if path not in self._contents:
            try:
                with Path(path).open("rb") as file:
                    self._contents[path] = file.read(IGNORE_SIZE_MAX + 1)
            except OSError as error:
                raise from_os_error(error, f"The exclude file {path} cannot be read", MISSING_HINT) from None
        return decode_patterns(self._contents[path], path)


def is_transient(path: str) -> bool:
    """Whether a path is no regular file, or stands for a file descriptor, so that it cannot be read a second time."""
    status = status_of(path)
    return is_descriptor_path(path) or (status is not None and not stat.S_ISREG(status.st_mode))


def _check_patterns(patterns: Sequence[str], source: str) -> None:
    top = folded(rooted(source))
    try:
        excludes_all = ResticPatterns([*map(folded, patterns)]).exclude(top)
    except MalformedPatternError as error:
        hint = r"Write \[ for a bracket and \\ for a backslash."
        raise UsageError(f"{error.args[0]!r} in an exclude file is not a valid pattern.", hint) from None
    if excludes_all:
        guilty = next(one for one in reversed(patterns) if ResticPatterns([folded(one)]).exclude(top))
        hint = "Its patterns are compared with absolute paths. Remove that line, or make it more specific."
        kind = ExcludedFileError if os.path.isfile(source) else UsageError
        raise kind(f"{guilty!r} in an exclude file excludes all of {source}.", hint)


def _path_via_variable(variable: str, folder: str) -> str:
    """Rewrite a folder's path to pass through the symbolic links in an environment variable's path.

    For example, `/var/home/ann/docs` becomes `/home/ann/docs` if `HOME` is `/home/ann`.
    """
    start = Path(os.environ.get(variable, ""))
    for base in (start, *start.parents[:-1]) if start.is_absolute() else ():
        for path in (Path(folder), Path(os.path.realpath(folder))):
            if path.is_relative_to(real := os.path.realpath(base)):
                return str(base / path.relative_to(real))
    return folder


def _with_aliases(patterns: list[str], folder: str, aliases: Sequence[str]) -> list[str]:
    for alias in sorted({*aliases} - {folder}):
        patterns = with_alias([*map(folded, patterns)], folded(rooted(alias)), folded(rooted(folder)))
    return patterns


def _parse(text: str, path: str, warn: Callable[[str], None], *, for_node: bool) -> list[str]:
    def value_of(line: str, name: str) -> str:
        if name not in os.environ:
            # An empty value would widen the pattern, so that `$BUILD*.pdf` excluded every PDF.
            warn(f"{path}: in {line!r}, ${name} is not set and stays as it is written. Write $$ for a dollar sign.")
            return f"${name}"
        if for_node and name not in _ALWAYS_SET:
            hint = "Write its value into the file: a schedule does not have the variables of this shell."
            raise UsageError(f"{path}: {line!r} uses ${name}, which the node may not know.", hint)
        return os.environ[name]

    lines = [line for line in map(str.strip, text.split("\n" if "\n" in text else "\r")) if line and line[0] != "#"]
    for line in lines:
        if line.removeprefix("!").startswith("~/"):
            warn(f"{path}: {line!r} matches only in a folder called ~. Write $HOME for your home directory.")
        elif re.search(r"\s# ", line):
            warn(f"{path}: the comment in {line!r} is part of the pattern. Move it to a line of its own.")
        elif line[0] == line[-1] == '"':
            warn(f"{path}: the quotation marks in {line!r} are part of the pattern. Leave them out.")
        elif not HAS_WINDOWS_NAMES and re.search(r"\w\\\w", line):
            warn(f"{path}: in {line!r}, a backslash does not separate folders on this system. Write / instead.")
    patterns = filter(None, (expand_variables(line, partial(value_of, line)) for line in lines))
    return ["!" * one.startswith("!") + rooted(one.removeprefix("!")) for one in patterns]
