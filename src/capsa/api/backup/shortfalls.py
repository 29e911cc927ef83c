"""Turn a backup or a restore that has left something out into an error, for Python programs."""

from __future__ import annotations

from capsa.api.backup.dropped_attributes import advise_on_dropped, summarize_dropped
from capsa.api.backup.request import BackupSummary
from capsa.api.restore.plan import RestoreSummary
from capsa.api.results import Restoration
from capsa.api.snapshots.file_warnings import DOWNLOAD_REMEDY
from capsa.core.text.quantities import count_of
from capsa.errors import IncompleteError, PartialResultError


def find_shortfall(done: BackupSummary) -> IncompleteError | None:
    """Return the error for the worst thing that a backup has left out, unless the owner has accepted all of them."""
    start = f"The backup of {done.key} is incomplete."
    if done.failed:
        message = f"{start} {count_of(done.failed, 'file')} could not be stored. {done.failure}"
        return PartialResultError(message.strip(), "Remove the cause, and back up again.")
    if done.unacknowledged:
        message = f"{start} {count_of(done.unacknowledged, 'file is', 'files are')} only in the cloud."
        return PartialResultError(message, f"{DOWNLOAD_REMEDY}.")
    if done.dropped_attributes:
        hint = advise_on_dropped(done.key) if not (done.snapshot and done.snapshot.imported) else ""
        return PartialResultError(f"{start} {summarize_dropped(done.dropped_attributes)}", hint)
    return None


def find_restore_shortfall(done: RestoreSummary | Restoration) -> IncompleteError | None:
    """Return the error for the worst way in which a restored folder differs from the original; None if it does not."""
    if done.complete:
        return None
    if done.failed:
        reason = done.failure if isinstance(done, RestoreSummary) else " ".join(done.notes)
        what = f"{count_of(done.failed, 'file')} could not be restored. {reason}"
    elif done.unread:
        what = f"The backup could not read {count_of(len(done.unread), 'path')}, such as {done.unread[0]}."
    elif done.changing:
        what = f"{count_of(len(done.changing), 'file')} changed during the backup, such as {done.changing[0]}."
    else:
        what = "The newest backup was not finished, or cannot be read in full."
    return PartialResultError(f"The restore of {done.key} is incomplete. {what}".strip(), "The rest was restored.")
