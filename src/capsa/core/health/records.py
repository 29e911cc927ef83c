"""Report the records of the health status that cannot be read, because each of them may have held a warning."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

from capsa.advice import advise
from capsa.core.health.diagnosis.findings import Finding, Level

UNREADABLE_RECORD: Final = "records"
"""The name of the health finding about a state file that cannot be read."""
DISCARD_ADVICE: Final = advise(
    "Check this computer's disk, and that your files are as you expect. "
    "Then discard the record with: `capsa acknowledge --unreadable-records`",
    web="Check this computer's disk, and that your files are as you expect. Then acknowledge this warning.",
)


class UnreadableRecord(Struct, frozen=True):
    """A file in the data directory that the health status needs, and that is damaged or cannot be opened."""

    subject: str
    """What the file records, such as `drills`."""
    file: str
    """The file's path within the data directory, with slashes."""
    reason: str
    """Why the file cannot be read, without a full stop."""
    precaution: str = ""
    """A sentence that tells the owner what capsa suspends until the unreadable file is discarded; empty if nothing."""
    holds_warnings: bool = True
    """Whether the file holds warnings, rather than a decision of the owner."""

    def finding(self) -> Finding:
        """Return an error finding for the unreadable file, since it may have contained a serious warning."""
        consequence = "a warning may be missing" if self.holds_warnings else "it is ignored"
        message = (
            f"This computer's record of {self.subject} cannot be read, so {consequence} "
            f"({self.file} in the data directory: {self.reason}). {self.precaution}"
        )
        return Finding(UNREADABLE_RECORD, Level.ERROR, message.rstrip(), DISCARD_ADVICE)
