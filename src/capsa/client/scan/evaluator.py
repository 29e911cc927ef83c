"""Decide whether a backup leaves out a path. This is the one evaluator for `backup`, `restore --delete` and `free`.

It does no I/O. Its caller descends folder by folder, and tells it which `.capsaignore` and which marker file each
folder has: on the disk for a backup and for `free`, and in the snapshot for a restore.
"""

from __future__ import annotations

import os
from enum import Enum, auto
from typing import NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from capsa.client.scan.exclusions import NO_RULES, Rules
from capsa.client.scan.mounts import CACHE_TAG, NO_SCAN_LIMITS, ScanLimits
from capsa.core.files.gitignore import IGNORE_FILE
from capsa.core.files.names import SEPARATOR
from capsa.core.snapshots.exclusions import ExclusionPolicy
from capsa.core.snapshots.runs import decode_texts
from capsa.platform.status import Status


class Inclusion(Enum):
    """Whether a backup leaves out a path. No command deletes a file for which this is unknown."""

    INCLUDED = auto()
    EXCLUDED = auto()
    UNKNOWN = auto()


class FoundTag(NamedTuple):
    name: str
    reason: str
    """Why the marker file excludes the other contents of its folder: "cache" or "tagged"."""

    @classmethod
    def of(cls, tag: str) -> FoundTag:
        """Describe the marker file of a tag, which is written as in `ScanLimits.tags`."""
        return cls(tag.partition(":")[0], "cache" if tag == CACHE_TAG else "tagged")


class Evaluator(Struct, frozen=True):
    """The exclusions that apply to the entries of one folder. Names are in the form that `Rules` compare."""

    rules: Rules = NO_RULES
    scan_limits: ScanLimits = NO_SCAN_LIMITS
    knows_caches: bool = True
    """Whether it is certain that `CACHE_TAG` applies, if it is among the tags."""
    folder: str = ""
    """The folder's path relative to the top of the tree."""
    marker: str = ""
    """The name of the marker file that excludes the folder's other entries; empty if there is none."""
    settled: Inclusion | None = None
    """What `judge` returns for all entries here and in subfolders, as in an excluded folder; None if it varies."""
    unmatched: Inclusion = Inclusion.INCLUDED
    """What `judge` returns for an entry that no known exclusion matches."""

    @classmethod
    def of(cls, policy: ExclusionPolicy | None) -> Evaluator:
        """Return the evaluator for the top folder of a recorded run. If `policy` is None, everything is unknown."""
        if policy is None or policy.other_options:
            return cls(scan_limits=ScanLimits(specials=True), settled=Inclusion.UNKNOWN)
        filters = policy.filters
        rules = Rules.of(policy.patterns).with_listed(decode_texts(filters.listed), os.fsdecode(filters.top))
        tags = tuple(map(os.fsdecode, filters.tags))
        if policy.excludes_caches is not False:
            tags = (CACHE_TAG, *tags)
        scan_limits = ScanLimits(specials=True, tags=tags, size_max=filters.size_max)
        return cls(rules, scan_limits, knows_caches=policy.excludes_caches is not None)

    @property
    def tags(self) -> list[str]:
        """The marker files to look for in this folder. A cache folder that the user has named is stored."""
        return [tag for tag in self.scan_limits.tags if self.folder or tag != CACHE_TAG]

    @property
    def includes_all_names(self) -> bool:
        """Whether no entry is excluded by its name, so that a walk need not ask about each entry."""
        return not (self.settled or self.marker or self.rules.has_patterns) and self.unmatched is Inclusion.INCLUDED

    def judge(self, name: str, *, is_folder: bool, status: Status | None = None) -> Inclusion:
        """Return whether a backup includes the file or subfolder `name` of this folder.

        `status` is the entry's result of `stat`. Without it, exclusions such as the size limit are not applied.
        """
        if self.settled:
            return self.settled
        if self.marker and name != self.marker:
            return Inclusion.EXCLUDED
        if status is not None and self.scan_limits.reason_to_exclude(status):
            return Inclusion.EXCLUDED
        # A backup always stores `.capsaignore`, because a restore needs it to leave the excluded files alone.
        is_needed = self.scan_limits.specials and name == IGNORE_FILE
        if self.rules.exclude(self._path_of(name), is_folder=is_folder) and not is_needed:
            return Inclusion.EXCLUDED
        return self.unmatched

    def enter(self, name: str) -> Evaluator:
        """Return the evaluator for a subfolder. Unless it is `settled`, continue with `with_findings`."""
        inner = replace(self, folder=self._path_of(name), marker="")
        inclusion = self.judge(name, is_folder=True)
        return replace(inner, settled=inclusion) if inclusion is Inclusion.EXCLUDED else inner

    def with_findings(self, rules: Rules, tag: FoundTag | None) -> Evaluator:
        """Apply the folder's own files: `rules` include its `.capsaignore`, and `tag` is its marker file."""
        if tag is None:
            return self if rules is self.rules else replace(self, rules=rules)
        if tag.reason == "cache" and not self.knows_caches:
            return replace(self, rules=rules, unmatched=Inclusion.UNKNOWN)
        return replace(self, rules=NO_RULES, marker=tag.name)

    def with_lost_ignore_file(self) -> Evaluator:
        """Take into account that the folder had a `.capsaignore`, whose patterns are not known any more.

        These may have included files again, so only the patterns that take precedence over them still exclude.
        """
        return replace(self, rules=self.rules.only_given(), unmatched=Inclusion.UNKNOWN)

    def with_all_unknown(self) -> Evaluator:
        """Give up on the folder and its subfolders, because something that decides about them cannot be read."""
        return replace(self, settled=self.settled or Inclusion.UNKNOWN)

    def _path_of(self, name: str) -> str:
        return f"{self.folder}{SEPARATOR}{name}" if self.folder else name
