"""Decide what a put does with each file of a batch, given how it compares with the catalog. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct, field

from capsa.client.catalog.current import Owner
from capsa.client.changes.detector import ChangeKind, FileStatus
from capsa.client.scan.jobs import (
    Job,
    Preview,
    PutOptions,
    StoragePolicy,
    Stored,
)
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.histories import exists_already
from capsa.core.catalog.labels import NO_LABELS, labels_of
from capsa.core.catalog.notes import attributes_of, describe
from capsa.core.files.attributes import look_alike
from capsa.errors import CapsaError


class BatchPlan(Struct):
    """The files of one batch, by what is to be done with them."""

    jobs: list[Job]
    to_send: list[FileStatus] = field(default_factory=list)
    to_redate: list[FileStatus] = field(default_factory=list)
    """Unpacked files with only a new time or new permissions. They need a new root page, and no content."""
    to_note: list[VersionEntry] = field(default_factory=list)
    """The catalog entries of the files of which only the attributes have changed, with the new attributes."""
    unchanged: list[VersionEntry] = field(default_factory=list)
    touched: set[str] = field(default_factory=set)
    """The paths of the files whose content is unchanged, but whose time, permissions or attributes differ."""
    refused: list[Stored] = field(default_factory=list)


class PutRules:
    """Decides from a put's options whether each file is uploaded, left unchanged or refused."""

    def __init__(self, options: PutOptions, owner: Owner) -> None:
        self._options = options
        self._owner = owner
        copies = owner.copies if options.copies is None else options.copies
        self.least = StoragePolicy(copies, max(0, options.retain_until - options.retain_slack))
        """The copies and retention that an existing version must have to stay as it is."""

    def plan(self, statuses: Sequence[FileStatus]) -> BatchPlan:
        plan = BatchPlan([status.job for status in statuses])
        for status in statuses:
            job, version = status.job, status.version
            if (error := self._refusal(status)) is not None:
                plan.refused.append(Stored(job.path, error=error))
            elif version is None or status.what is not ChangeKind.UNCHANGED:
                plan.to_send.append(status)
            else:
                self._plan_unchanged(plan, status, version)
        return plan

    def _plan_unchanged(self, plan: BatchPlan, status: FileStatus, version: VersionEntry) -> None:
        job, least = status.job, self.least
        has_enough = (
            least.copies <= self._owner.copies_of(version.copies) and least.retain_until <= version.retain_until
        )
        if self._has_new_metadata(status):
            # A packed file is read again to get its new metadata. Its chunks are deduplicated.
            (plan.to_send if version.packing else plan.to_redate).append(status)
        elif has_enough and not status.not_private and not status.lacks_retention:
            plan.unchanged.append(version)
        else:
            plan.to_send.append(status)
        if _looks_different(status):
            plan.touched.add(job.path)
        has_other_attributes = job.attributes and job.attributes != attributes_of(version)
        if has_other_attributes and status.metadata is None and self._renews(job) and labels_of(version) is NO_LABELS:
            plan.to_note.append(describe(version, job.attributes))

    def preview(self, status: FileStatus) -> Preview:
        """Return what a put would do with one file."""
        size = status.version.size if status.version and status.what is ChangeKind.UNCHANGED else status.job.size
        what = status.what.value if status.what else None
        return Preview(status.job.path, size or 0, what, self._refusal(status), _looks_different(status))

    def policy(self, status: FileStatus, *, private: bool = False) -> StoragePolicy:
        """Return the number of copies, the retention and the privacy with which to store a file.

        Unchanged content never gets fewer copies or a shorter retention than before. By default, a changed file gets at
        least as many copies as its previous version.
        """
        version, options, copies = status.version, self._options, self.least.copies
        retain_until = options.retain_until or status.retain_until
        if version is None:
            return StoragePolicy(copies, retain_until, private)
        retained = version.retain_until if status.what in (ChangeKind.UNCHANGED, ChangeKind.LOST) else 0
        before = version.copies if status.what is ChangeKind.UNCHANGED else self._owner.lowered_goal(version.copies)
        return StoragePolicy(
            max(copies, before) if status.what is ChangeKind.UNCHANGED or options.copies is None else copies,
            max(retain_until, retained),
            private,
            beside=version.digest if status.not_private else None,
            follows=version,
            new_metadata=self._has_new_metadata(status),
        )

    def _renews(self, job: Job) -> bool:
        """Whether a change of metadata alone is stored for this file. For a folder, it always is."""
        return self._options.new_version or job.folder_metadata

    def _has_new_metadata(self, status: FileStatus) -> bool:
        """Whether a file needs a new version only because its time or permission bits have changed."""
        is_same = status.what is ChangeKind.UNCHANGED and not status.not_private
        return is_same and status.metadata is not None and self._renews(status.job)

    def _refusal(self, status: FileStatus) -> CapsaError | None:
        """Return why a file is not stored, as far as this is known before it is opened; None if it is."""
        if status.what is ChangeKind.CHANGED and not self._options.new_version:
            return exists_already(status.job.path)
        return status.error


def _looks_different(status: FileStatus) -> bool:
    """Whether a file has the stored content, but a different time, permission bits or attributes."""
    if status.metadata is not None or status.version is None or status.what is not ChangeKind.UNCHANGED:
        return status.metadata is not None
    return not look_alike(status.job.attributes, attributes_of(status.version))
