"""Tell S3 clients when lifecycle rules will expire an object, or abort an upload."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from capsa.api.view.objects import ObjectView
from capsa.client.catalog.lifecycle import read_timeline
from capsa.client.uploads.notes import read_beginnings
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.labels import labels_of, stable_version_id
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView
from capsa.core.lifecycle.ages import Ages, Timeline, next_midnight
from capsa.core.lifecycle.expiry import Deadline, Lifecycle
from capsa.core.uploads import LIFETIME_SECONDS, Upload, upload_path

_FRESH_SECONDS: Final = 60
"""How long the day marks are cached. Reading them for each request would cost more with each year."""


class Forecasts:
    """Computes deadlines for the requests of one gateway."""

    def __init__(self) -> None:
        self._timeline: Timeline | None = None

    async def expiry_of(self, view: ObjectView, name: str, version: VersionEntry) -> Deadline | None:
        """Return when the current version of an object will expire; None if no rule expires it."""
        if (lifecycle := await self._lifecycle_of(view, name)) is None:
            return None
        history = PathView(version.key, (version,), (), version.lamport)
        # Only a version that was recorded again has earlier entries, which tell its age.
        if stable_version_id(version, labels_of(version)) != version.claim:
            history = replace(history, removed=(await view.sight.contents.look_up(version.key)).removed)
        return lifecycle.expiry_of(version, Ages(lifecycle.timeline, history))

    async def abort_of(self, view: ObjectView, upload: Upload) -> Deadline | None:
        """Return when an unfinished upload will end, if a rule aborts it. It may end earlier than the rule says."""
        if (lifecycle := await self._lifecycle_of(view, upload.name)) is None:
            return None
        begun = await read_beginnings(view.sight.contents, PathRange.only(upload_path(upload.claim)))
        deadline = lifecycle.abort_of(upload, begun[0][1] if begun else None)
        return deadline and replace(deadline, time=min(deadline.time, upload.begun + LIFETIME_SECONDS))

    async def _lifecycle_of(self, view: ObjectView, name: str) -> Lifecycle | None:
        if not (settings := await view.rules(name)).lifecycle:
            return None
        timeline, now = self._timeline, view.now
        if timeline is None or not _is_fresh(timeline, now):
            timeline = self._timeline = await read_timeline(view.sight.contents, now)
        return Lifecycle(settings, timeline, await view.guard.backed_up.find(view.sight))


def _is_fresh(timeline: Timeline, now: float) -> bool:
    return timeline.now <= now < min(timeline.now + _FRESH_SECONDS, next_midnight(timeline.now))
