"""Walk through a folder, and list the files to put. Synchronous and lazy.

Symbolic links are stored, never followed. A file that cannot be stored is reported, and does not stop the rest.
"""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from itertools import accumulate
from pathlib import Path
from typing import Final, NamedTuple, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.advice import advise
from capsa.client.files.disk_paths import encode_name, encode_path, is_unfinished, name_of, part_of, status_of
from capsa.client.scan.attributes import AttributeReader
from capsa.client.scan.evaluator import Evaluator, FoundTag, Inclusion
from capsa.client.scan.exclusions import IGNORE_SIZE_MAX, NO_RULES, Rules
from capsa.client.scan.jobs import Job, Stored, check_put_path
from capsa.client.scan.mounts import NO_SCAN_LIMITS, FolderId, FolderPlace, Mounts, ScanLimits
from capsa.client.scan.rereads import Rereads
from capsa.client.scan.sources import FileSource, FolderSource, LinkSource, Source, SpecialSource
from capsa.core.files.attributes import SPECIAL_KINDS, with_name
from capsa.core.files.filenames import escape_non_ascii, plain
from capsa.core.files.gitignore import IGNORE_FILE
from capsa.core.files.long_paths import anchor_of, is_deep, shorten
from capsa.core.files.names import PATH_SIZE_MAX, SEPARATOR, last_part
from capsa.core.files.pages import NAME_SIZE_MAX
from capsa.core.files.restore_paths import PART_SUFFIX
from capsa.core.targets import layout
from capsa.errors import CapsaError, FormatError, HomeError, NotFoundError, RefusedError, UsageError, from_os_error
from capsa.platform import files
from capsa.platform.folders import Entry, list_folder
from capsa.platform.status import HAS_PLACEHOLDERS, Status, is_placeholder, name_behind_stub, read_status, system_kind

_SURELY_SHORT: Final = 256
"""The path length, in characters, that every operating system accepts."""
_DOWNLOAD_HINT: Final = advise(
    "Keep it on this computer, or back up with --download-cloud-files.", web="Keep it on this computer."
)


class Skipped(Struct, frozen=True):
    """A file or folder that the walk deliberately does not store. This is not a failure."""

    path: str
    what: str
    """The reason why the entry was skipped, as one of these words:

    - `fifo`, `socket`, `device`: a special file.
    - `part`: a leftover of an unfinished get.
    - `home`, `target`: a data directory or a backup target of capsa.
    - `kernel`, `stored`, `mount`: a virtual file system, a mount of capsa, or another file system.
    - `large`: a file above the size limit.
    - `cache`, `tagged`: the contents of a folder with `CACHEDIR.TAG` or another marker file.
    - `junction`, `system`: a junction or a system file of Windows.
    - `placeholder`: a file that is only in the cloud.
    """


PLACEHOLDER: Final = "placeholder"


class Placeholder(Skipped, frozen=True):
    """A file or folder whose content is only in the cloud. It is not downloaded, and keeps its stored versions."""

    mtime_ns: int
    size: int | None
    """The size of the file in the cloud; None if the disk has only a separate stub file, as with iCloud."""
    is_folder: bool = False


def only_in_cloud(stored_path: str) -> RefusedError:
    """Return the error for a placeholder whose content should have been stored."""
    return RefusedError(f"{stored_path} is only in the cloud, and its present content is not stored.", _DOWNLOAD_HINT)


Found: TypeAlias = Job | Skipped | Stored
"""A file to put, something that is skipped, or something that cannot be put (with its error)."""
Select: TypeAlias = Callable[[str, Status, Mapping[str, Status], Collection[str]], Container[str]]
"""A filter for a directory walk, which returns the names of a folder's entries to yield.

It gets the folder's stored path, its `stat` result, those of its entries by stored name, and the names whose `stat`
results cannot show that they are unchanged.
"""
ITSELF: Final = ""
"""The name by which a walk's filter selects the folder itself, rather than one of its entries."""


def select_all(folder: str, status: Status, entries: Mapping[str, Status], unproven: Collection[str]) -> Container[str]:
    return {ITSELF, *entries}


class _DirEntry(NamedTuple):
    order: str
    """The entry's stored name, as a sort key. A folder has a final slash, so that it sorts like its files' paths."""
    name: str
    """The name on the disk."""
    status: Status

    @classmethod
    def of(cls, part: str, name: str, status: Status) -> _DirEntry:
        return cls(part + SEPARATOR if stat.S_ISDIR(status.st_mode) else part, name, status)


class _Folder(Struct):
    """A folder that is being walked, with its exclusions and the entries that have yet to be visited."""

    path: str
    stored_path: str
    evaluator: Evaluator
    place: FolderPlace
    rest: Iterator[_DirEntry]
    unproven: Collection[str] = ()
    """The stored names of the entries that must be read even if they look unchanged."""

    def path_of(self, name: str) -> str:
        return f"{self.path}{name}" if self.path.endswith(os.sep) else f"{self.path}{os.sep}{name}"

    def stored_path_of(self, name: str) -> str:
        return f"{self.stored_path}{SEPARATOR}{name}" if self.stored_path else name


def folder_id(path: Path) -> FolderId | None:
    """Return a folder's device and inode numbers, which identify it under any path; None if it does not exist."""
    found = status_of(path)
    return None if found is None else (found.st_dev, found.st_ino)


class ListedFolders:
    """The folders that walks have listed. A further walk enters only those that have changed since, and new ones."""

    def __init__(self) -> None:
        self._stamps: dict[str, tuple[int, int] | None] = {}
        self._unchanged = set[str]()
        self.with_unstored_rules = set[str]()
        """The stored paths of the folders whose `.capsaignore` applies, but is a link or is itself left out."""

    def note(self, path: str, status: Status) -> None:
        """Note the status that a folder had before it was listed."""
        self._stamps[path] = status.st_ino, status.st_ctime_ns

    def find_changes(self) -> bool:
        """Check which of the listed folders have gained or lost entries, for the next walk; return whether any has."""
        self._unchanged, has_changed = set(self._stamps), False
        for path, stamp in self._stamps.items():
            status = status_of(path)
            if (now := (status.st_ino, status.st_ctime_ns) if status else None) != stamp:
                self._stamps[path], has_changed = now, True
                names = path.split(os.sep)  # noqa: PTH206 - the paths must stay as they were written
                self._unchanged.difference_update(accumulate(names, lambda above, name: f"{above}{os.sep}{name}"))
        return has_changed

    def is_unchanged(self, path: str) -> bool:
        """Whether the last call of `find_changes` found no change in a folder or below it."""
        return path in self._unchanged


def walk(
    folder: str,
    prefix: str,
    rules: Rules = NO_RULES,
    *,
    scan_limits: ScanLimits = NO_SCAN_LIMITS,
    listed: ListedFolders | None = None,
    on_enter: Callable[[str], None] = lambda path: None,
    select: Select = select_all,
    only_folders: bool = False,
    rereads: Rereads | None = None,
) -> Iterator[Found]:
    """Walk a folder recursively, and yield each entry as a job to store, as skipped, or as an error.

    Stored paths begin with `prefix`, which may be empty. Jobs come in path order, except that an empty folder comes
    where its files would. `folder` itself may be a link. Each folder has a job too, for its time and permissions,
    unless its stored path would be empty. A folder with only excluded or skipped files is stored as an empty folder. If
    a `.capsaignore` cannot be read, that is reported, and nothing in its folder is stored, because some of it may have
    to be excluded.

    `scan_limits` says what to skip. `on_enter` gets the path of each folder before it is listed. `select` filters
    the results, but all folders are entered. With `only_folders`, other entries are not examined or yielded. `rereads`
    decides which files must be read even if they look unchanged. One listing per level of the tree is held in memory.
    """
    start = len(prefix) + 1 if prefix else 0
    attributes = AttributeReader()
    begun = _Walk(
        scan_limits, Mounts(folder), start, listed, on_enter, select, only_folders, attributes, rereads or Rereads()
    )
    return begun.run(folder, prefix, Evaluator(rules, scan_limits))


class _Walk:
    def __init__(
        self,
        scan_limits: ScanLimits,
        mounts: Mounts,
        start: int,
        listed: ListedFolders | None,
        on_enter: Callable[[str], None],
        select: Select,
        only_folders: bool,
        attributes: AttributeReader,
        rereads: Rereads,
    ) -> None:
        """Prepare a walk. `start` is the offset in a stored path at which the part below the top folder begins."""
        self._scan_limits = scan_limits
        self._mounts = mounts
        self._start = start
        self._known = listed
        self._on_enter = on_enter
        self._select = select
        self._only_folders = only_folders
        self._attributes = attributes
        self._rereads = rereads
        # An explicit stack replaces recursion, because a tree may be deeper than Python's stack.
        self._open: list[_Folder] = []

    def run(self, path: str, stored_path: str, evaluator: Evaluator) -> Iterator[Found]:
        yield from self._enter(path, stored_path, evaluator, None)
        while self._open:
            here = self._open[-1]
            entry = next(here.rest, None)
            if entry is None:
                self._open.pop()
                continue
            part = entry.order.removesuffix(SEPARATOR)
            stored_path = here.stored_path_of(part)
            if (error := _path_error(stored_path, entry.name, self._start)) is not None:
                yield Stored(stored_path, error=error)
            elif stat.S_ISDIR(entry.status.st_mode):
                path = here.path_of(entry.name)
                if self._known and self._known.is_unchanged(path):
                    continue
                place = self._mounts.place(here.place, part, path, entry.status.st_dev)
                mounted = entry.status if self._scan_limits.stores_as_empty(entry.status) else None
                evaluator = here.evaluator.enter(plain(part))
                yield from self._enter(path, stored_path, evaluator, place, here.place.text_of(part), mounted)
            else:
                job = _job(
                    here.path_of(entry.name), stored_path, entry.status, self._attributes, here.place.text_of(part)
                )
                job = replace(job, must_read=True) if part in here.unproven else job
                yield replace(job, open=partial(_open_local, job, self._scan_limits)) if HAS_PLACEHOLDERS else job

    def _enter(
        self,
        path: str,
        stored_path: str,
        evaluator: Evaluator,
        place: FolderPlace | None,
        found_at: str = "",
        mounted: Status | None = None,
    ) -> Iterator[Found]:
        """List a folder, queue its entries, and yield its own job and problems. `place` is None for the top folder.

        `mounted` is the status of a mount point that is stored as an empty folder, and is therefore not opened.
        """
        here, is_top = _Folder(path, stored_path, evaluator, place or self._mounts.top, iter(())), place is None
        reported: list[Skipped | Stored] = []
        try:
            status, by_name = (mounted, {}) if mounted else self._listed(here, reported, follow=is_top)
        except CapsaError as error:
            yield Stored(stored_path or shown(path), error=error)
            return
        yield from reported
        names = {} if _are_plain(by_name) else by_part(by_name)
        entries = {part: by_name[name] for part, name in names.items()} if names else by_name
        if unproven := self._rereads.select(here.place.system, stored_path, status, entries):
            here.unproven = {ITSELF, *unproven}
        selected = self._select(stored_path, status, entries, here.unproven)
        if wanted := [part for part, one in entries.items() if part in selected or stat.S_ISDIR(one.st_mode)]:
            here.rest = iter(sorted(_DirEntry.of(part, names.get(part, part), entries[part]) for part in wanted))
            self._open.append(here)
        has_unread = any(isinstance(line, Stored if entries else Stored | Placeholder) for line in reported)
        if ITSELF not in selected and not has_unread:
            return
        fingerprint, attributes = self._attributes.read(here.path_of(".") if is_top else path, status)
        if is_unfinished(here.path, fingerprint.mode) and not self._scan_limits.specials:
            yield from [Skipped(stored_path, "part")] if stored_path and not entries else []
        elif stored_path and (entries or self._scan_limits.specials or not has_unread):
            opener, is_metadata = (
                partial(FolderSource, Path(path)),
                bool(entries or has_unread) and not is_deep(stored_path),
            )
            yield named_exactly(
                Job(stored_path, opener, 0, True, fingerprint, is_metadata, found_at, attributes, path, True)
            )

    def _listed(
        self, here: _Folder, reported: list[Skipped | Stored], *, follow: bool
    ) -> tuple[Status, dict[str, Status]]:
        """Return the status of a folder, and those of its entries to store; `CapsaError` if it cannot be listed."""
        self._on_enter(here.path)
        outer = here.evaluator
        with open_folder(here.path, outer.rules, outer.folder, self._scan_limits, follow=follow) as listing:
            entries, rules, status = listing
            if self._known:
                self._known.note(here.path, status)
            if tag := find_tag(here.path, entries, outer.tags):
                reported.append(Skipped(here.stored_path, tag.reason))
            here.evaluator = outer.with_findings(rules, tag)
            if self._only_folders:
                entries = {name: entry for name, entry in entries.items() if entry.is_dir(follow_symlinks=False)}
            if not here.evaluator.includes_all_names:
                entries = {name: entry for name, entry in entries.items() if _is_included(here, name, entry)}
            statuses = self._statuses(here, entries, reported)
        stores_rules = IGNORE_FILE in statuses and stat.S_ISREG(statuses[IGNORE_FILE].st_mode)
        if self._known and rules is not outer.rules and not (tag or stores_rules):
            self._known.with_unstored_rules.add(here.stored_path)
        return status, statuses

    def _statuses(
        self, here: _Folder, entries: Mapping[str, Entry], reported: list[Skipped | Stored]
    ) -> dict[str, Status]:
        """Return the statuses of those entries that can be read and are not skipped, by their names."""
        statuses, short = {}, _SURELY_SHORT - len(here.path_of(""))
        for name, entry in entries.items():
            try:
                status = entry.stat(follow_symlinks=False)
                if len(name) >= short and not is_placeholder(status):
                    # This raises an error if the full path is too long for the operating system.
                    read_status(here.path_of(entry.name), follow=False)
            except FileNotFoundError:
                # The entry was deleted after the folder was listed.
                continue
            except OSError as error:
                hint = "Rename it, or exclude it." if error.errno == errno.ENAMETOOLONG else ""
                failure = from_os_error(error, f"{shown(here.path_of(name))} cannot be read", hint)
                reported.append(Stored(here.stored_path_of(part_of(name)), error=failure))
                continue
            if (what := reason_to_skip(name, status, self._scan_limits, here.path_of)) is not None:
                reported.append(Skipped(here.stored_path_of(part_of(name)), what))
                if self._scan_limits.stores_as_empty(status):
                    statuses[name] = status
            elif HAS_PLACEHOLDERS and (entry.name != name or self._scan_limits.spares(status)):
                stored_path, size = here.stored_path_of(part_of(name)), status.st_size if entry.name == name else None
                reported.append(
                    Placeholder(stored_path, PLACEHOLDER, status.st_mtime_ns, size, stat.S_ISDIR(status.st_mode))
                )
            else:
                statuses[name] = status
        return statuses


def _is_included(folder: _Folder, name: str, entry: Entry) -> bool:
    is_folder = entry.is_dir(follow_symlinks=False)
    return folder.evaluator.judge(plain(part_of(name)), is_folder=is_folder) is Inclusion.INCLUDED


def reason_to_skip(name: str, status: Status, scan_limits: ScanLimits, path_of: Callable[[str], str]) -> str | None:
    """Return why an entry of a folder is skipped; None if it is not."""
    if name.startswith(".") and name.endswith(PART_SUFFIX):
        return "part"
    if HAS_PLACEHOLDERS and (kind := system_kind(name, status)):
        return kind
    if stat.S_ISDIR(status.st_mode):
        may_be_target = name == layout.FOLDER and not is_placeholder(status)
        return "target" if may_be_target and _is_target(Path(path_of(name))) else scan_limits.reason(status)
    if reason := scan_limits.reason_to_exclude(status):
        return reason
    return None if scan_limits.specials else SPECIAL_KINDS.get(stat.S_IFMT(status.st_mode))


def _is_target(folder: Path) -> bool:
    """Whether a folder is a backup target of capsa, judged by its descriptor or its README.

    The README is written first, and remains in a damaged target.
    """
    for name in (layout.DESCRIPTOR, layout.DESCRIPTOR_COPY):
        with suppress(FormatError, HomeError):
            layout.Descriptor.parse(read_start(folder.parent / name, layout.DESCRIPTOR_SIZE_MAX))
            return True
    # An error is ignored here, because the walk reports an unreadable folder when it enters it.
    with suppress(OSError):
        notes = (one / layout.README_NAME for one in folder.iterdir() if layout.is_target_id(one.name))
        return any(_begins_with(note, layout.README.splitlines()[0]) for note in notes)
    return False


def find_tag(folder: str, names: Container[str], tags: Iterable[str]) -> FoundTag | None:
    """Return the first marker file in `tags`, such as `CACHEDIR.TAG`, that a folder with these entries contains."""
    for tag in tags:
        name, _, header = tag.partition(":")
        first, _, inner = name.partition("/")
        is_there = first in names and (not inner or os.path.lexists(Path(folder, name)))
        if is_there and (not header or _begins_with(Path(folder, name), os.fsencode(header))):
            return FoundTag.of(tag)
    return None


def _begins_with(path: Path, header: bytes) -> bool:
    return read_start(path, len(header)) == header


def read_start(path: Path, size: int) -> bytes:
    """Return the first bytes of a regular file; none if it is something else, or cannot be read."""
    try:
        if not stat.S_ISREG((status := read_status(path, follow=False)).st_mode) or is_placeholder(status):
            return b""
        with os.fdopen(files.open_file(path, follow=False, keep_access_time=True), "rb", buffering=0) as file:
            return file.read(size)
    except OSError:
        return b""


def shown(text: str) -> str:
    """Return a file name as printable text, with bytes that are not UTF-8 as in `\\xff`."""
    return os.fsencode(text).decode("utf-8", "backslashreplace")


def by_part(names: Iterable[str]) -> dict[str, str]:
    """Map the stored form of each name in a folder to the name on disk.

    If names differ only in Unicode normalisation, the name in form C, or else the first name, gets the plain stored
    form. The others are spelled exactly.
    """
    found: dict[str, str] = {}
    for name in names:
        part = part_of(name)
        if part in found:
            found[part], other = sorted((found[part], name), key=lambda each: (each != name_of(part), each))
            found[escape_non_ascii(encode_name(other))] = other
        else:
            found[part] = name
    return found


def _are_plain(names: Iterable[str]) -> bool:
    """Whether all names are printable ASCII, so that they need no conversion for stored paths."""
    joined = "".join(names)
    return joined.isascii() and joined.isprintable()


def job_at(path: str, stored_path: str, reader: AttributeReader) -> Job:
    """Return the job that stores one file, link or folder, without the folder's contents. Raises `OSError`."""
    status = read_status(path, follow=False)
    if stat.S_ISDIR(status.st_mode):
        attributes = reader.read(path, status)[1]
        return named_exactly(
            Job(stored_path, partial(FolderSource, Path(path)), 0, attributes=attributes, local_path=path)
        )
    return _job(path, stored_path, status, reader)


def named_exactly(job: Job) -> Job:
    """Shorten a job's stored path if it is too long, and keep the original name in its attributes if it differs."""
    stored_path = job.path
    # This is the fast path for short ASCII paths, which nearly all files have.
    if job.local_path.isascii() and stored_path.isascii() and len(stored_path) <= PATH_SIZE_MAX:
        return job
    names = Path(job.local_path).parts or ("",)
    if (short := shorten(stored_path)) != stored_path:
        names = names[-1 - stored_path.count(SEPARATOR, len(anchor_of(stored_path))) :]
    elif part_of(names[-1]) != last_part(stored_path) or names[-1] == name_of(last_part(stored_path)):
        return job
    else:
        names = names[-1:]
    return replace(job, path=short, attributes=with_name(job.attributes, encode_path(SEPARATOR.join(names))))


def _job(path: str, stored_path: str, status: Status, reader: AttributeReader, place: str = "") -> Job:
    fingerprint, attributes = reader.read(path, status)
    if stat.S_ISLNK(status.st_mode):
        job = Job(
            stored_path, partial(LinkSource, Path(path)), size=0, place=place, attributes=attributes, local_path=path
        )
    else:
        is_regular = stat.S_ISREG(status.st_mode)
        opener = partial(FileSource, path, follow=False) if is_regular else partial(SpecialSource, fingerprint)
        job = Job(
            stored_path,
            opener,
            fingerprint.size,
            fingerprint=fingerprint,
            place=place,
            attributes=attributes,
            local_path=path,
        )
    return named_exactly(job)


def _open_local(job: Job, scan_limits: ScanLimits) -> Source:
    """Open a file to back it up. Raises `RefusedError` if it has become an online-only cloud file since the scan."""
    if (status := status_of(job.local_path, follow=False)) is not None and scan_limits.spares(status):
        raise RefusedError(f"{shown(job.local_path)} was moved to the cloud before it was read.", _DOWNLOAD_HINT)
    return job.open()


def _path_error(stored_path: str, name: str, start: int) -> UsageError | None:
    """Return the error if a file cannot be stored under this path, or None. Short ASCII paths pass quickly."""
    if (
        stored_path.isascii()
        and stored_path.isprintable()
        and len(stored_path) <= PATH_SIZE_MAX
        and len(name) <= NAME_SIZE_MAX
    ):
        return None
    try:
        # A long path can be shortened only if its anchor, the part that is kept, lies within the walked folder.
        check_put_path(shorten(stored_path) if len(anchor_of(stored_path)) >= start else stored_path)
    except UsageError as error:
        return UsageError(error.message, "Rename it, or exclude it.")
    return None


@contextmanager
def open_folder(
    path: str, rules: Rules, within: str, scan_limits: ScanLimits, *, follow: bool
) -> Iterator[tuple[Mapping[str, Entry], Rules, Status]]:
    """Open a folder, and yield its entries, the exclusion rules extended by its `.capsaignore`, and its status.

    `within` is the folder's path relative to the top of the tree. The stub of a cloud file is listed under the name of
    that file. Raises `CapsaError` if the folder or its `.capsaignore` cannot be read.
    """
    try:
        descriptor = files.open_folder(path, follow=follow, keep_access_time=True)
        try:
            status, entries = read_status(descriptor), list_folder(descriptor)
            if HAS_PLACEHOLDERS:
                stubs = {real: entries.pop(name) for name in list(entries) if (real := name_behind_stub(name))}
                entries = stubs | entries
            ignore = entries.get(IGNORE_FILE) if rules.reads_ignore_files else None
            if ignore is not None and not ignore.is_dir(follow_symlinks=False):
                if ignore.name != IGNORE_FILE or scan_limits.spares(ignore.stat(follow_symlinks=False)):
                    raise RefusedError(f"The {IGNORE_FILE} of {shown(path)} is only in the cloud.", _DOWNLOAD_HINT)
                rules = _rules_within(rules, descriptor, path, within)
            yield entries, rules, status
        finally:
            os.close(descriptor)
    except OSError as error:
        raise from_os_error(error, f"{shown(path)} cannot be listed") from error


def _rules_within(rules: Rules, descriptor: int, path: str, within: str) -> Rules:
    where = shown(f"{path.rstrip(os.sep)}{os.sep}{IGNORE_FILE}")
    try:
        # The type is checked first, because opening a device may have side effects.
        if not stat.S_ISREG(read_status(IGNORE_FILE, folder=descriptor).st_mode):
            raise UsageError(f"{where} is not a file.", "Rename it: only a list of patterns may have this name.")
        with os.fdopen(files.open_file(IGNORE_FILE, folder=descriptor, keep_access_time=True), "rb") as file:
            content = file.read(IGNORE_SIZE_MAX + 1)
    except OSError as error:
        failure = from_os_error(error, f"{where} cannot be read")
        # Callers would take a `NotFoundError` to mean that the whole folder was deleted.
        if isinstance(failure, NotFoundError):
            failure = RefusedError(failure.message, "If it is a broken link, repair or remove it.")
        raise failure from error
    try:
        return rules.within(within, content, where)
    except UsageError as error:
        raise UsageError(f"{error.message} All files in its folder are skipped.", error.advice) from None
