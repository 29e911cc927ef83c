"""What a run left out of its snapshot, and how the snapshot's record says so.

Only this module reads and writes the fields `whole`, `filters` and `policy` of a `RunRecord`. Releases up to 0.5.0 take
the first two as permission for `restore --delete`, so these are set only if those releases spare every excluded file.
`capsa.client.scan.evaluator` applies a policy to paths.
"""

from __future__ import annotations

from collections.abc import Container, Iterable
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from capsa.core.files.gitignore import IGNORE_FILE
from capsa.core.files.names import SEPARATOR, last_part
from capsa.core.snapshots.runs import (
    LIST_SIZE_MAX,
    RunFilters,
    RunPolicy,
    RunRecord,
    covering,
    decode_texts,
    encode_texts,
    truncate_to_size,
)

_UNKNOWN_SIZE_MAX: Final = 4 * 1024
"""The share of the room for skipped paths that goes to the unknown paths, if there are any."""
_LOCAL_PATH_SIZE_MAX: Final = 4096
_NO_FILTERS: Final = RunFilters(b"", (), (), None)


class ExclusionPolicy(Struct, frozen=True):
    """The exclusions of one run. The patterns of `.capsaignore` files are in the snapshot's listing instead."""

    patterns: tuple[str, ...] = ()
    """The patterns of `--exclude`, relative to the folder."""
    filters: RunFilters = _NO_FILTERS
    """The patterns of exclude files, the marker files and the size limit."""
    excludes_caches: bool | None = False
    """Whether the contents of cache folders were left out; None if the run's release did not record that."""
    other_options: tuple[str, ...] = ()
    """The names of further excluding options that the run used. Nothing is known about their effect."""
    skipped: tuple[str, ...] = ()
    """The stored paths that were left out for another reason than a pattern, with the most important first."""
    unknown: tuple[str, ...] = ()
    """The stored paths at or below which more may have been left out than this policy says."""

    @classmethod
    def of(cls, run: RunRecord) -> ExclusionPolicy | None:
        """Return the policy that a run has recorded; None if the record does not tell its patterns and filters."""
        patterns = tuple(decode_texts(run.exclude))
        if (stored := run.policy) is not None:
            filters = stored.filters or run.filters or _NO_FILTERS
            return cls(patterns, filters, stored.excludes_caches, stored.other_options, run.skipped, stored.unknown)
        if not run.whole and run.filters is None:
            return None
        filters = run.filters or _NO_FILTERS
        # Earlier releases cut this list without saying so, and nothing else shows that a file was once too large.
        may_be_cut = truncate_to_size(run.skipped, LIST_SIZE_MAX - _LOCAL_PATH_SIZE_MAX) != run.skipped
        unknown = ("",) if may_be_cut and filters.size_max is not None else ()
        return cls(patterns, filters, None, skipped=run.skipped, unknown=unknown)

    def recorded_in(self, run: RunRecord, recognisable: Container[str] = ()) -> RunRecord:
        """Return a run's record with this policy. Skipped paths that do not fit into it are recorded as unknown.

        `recognisable` are the skipped folders whose marker file is in the snapshot, so that they need not be named.
        """
        skipped, unknown = truncate_to_size(self.skipped), self.unknown
        if unknown or skipped != self.skipped:
            skipped = truncate_to_size(self.skipped, LIST_SIZE_MAX - _UNKNOWN_SIZE_MAX)
            unnamed = (path for path in self.skipped[len(skipped) :] if path not in recognisable)
            unknown = covering([*unknown, *unnamed], _UNKNOWN_SIZE_MAX)
        exclude = encode_texts(truncate_to_size(self.patterns))
        run = replace(run, exclude=exclude, skipped=skipped, whole=False, filters=None, policy=None)
        texts = (*self.patterns, *decode_texts((*self.filters.listed, *self.filters.tags, self.filters.top)))
        if truncate_to_size(texts) != texts:
            return run
        has_filters = replace(self.filters, top=b"") != _NO_FILTERS
        filters = self.filters if has_filters else None
        policy = RunPolicy(self.excludes_caches, self.other_options, unknown)
        lacks_ignore_file = any(last_part(path) == IGNORE_FILE for path in (*skipped, *run.unread))
        if self.other_options or unknown or skipped != self.skipped or lacks_ignore_file:
            return replace(run, policy=replace(policy, filters=filters))
        return replace(run, whole=not has_filters, filters=filters, policy=policy)


def knows_exclusions(run: RunRecord) -> bool:
    """Whether a restore can tell an extra file from an excluded file, at least in some of a snapshot's folders."""
    policy = ExclusionPolicy.of(run)
    return policy is not None and not policy.other_options and "" not in policy.unknown


def has_same_exclusions(one: RunRecord, other: RunRecord) -> bool:
    """Whether two runs have recorded the same exclusions, and have skipped the same paths."""
    return (one.exclude, ExclusionPolicy.of(one)) == (other.exclude, ExclusionPolicy.of(other))


def with_removed(run: RunRecord, folder: str, paths: Iterable[str]) -> RunRecord:
    """Return the record of a snapshot of `folder` from which stored paths were removed afterwards.

    They count as skipped. Otherwise `restore --delete` would take their files on the disk for newer than the snapshot.
    """
    if (policy := ExclusionPolicy.of(run)) is None:
        return run
    removed = (path for path in paths if not folder or f"{path}{SEPARATOR}".startswith(folder + SEPARATOR))
    return replace(policy, skipped=tuple(dict.fromkeys((*policy.skipped, *removed)))).recorded_in(run)
