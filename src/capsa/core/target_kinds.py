"""The table of the kinds of targets.

Code that treats targets differently asks for a property of their kind, so that a new kind needs no new branches.
`capsa.api.home.target_places` connects each kind with the adapter that reads and writes its files.
"""

from __future__ import annotations

import re
from typing import Final

from msgspec import Struct

_SCHEME: Final = re.compile(r"[a-z][a-z0-9+.-]+:")
"""The beginning of a location that is not a path. A drive of Windows has only one letter before its colon."""


class TargetKind(Struct, frozen=True, kw_only=True):
    """The properties that all targets of one kind share."""

    name: str
    """Identifies the kind in JSON output and in the Python API."""
    prefix: str = ""
    """The text with which every location of this kind begins. It is empty for folders."""
    form: str = ""
    """The form of a location, as help texts and errors show it."""
    is_path: bool = False
    """Whether the location is a path on this computer, which has a disk, a mount point and measurable free space."""
    is_removable: bool = False
    """Whether such a target is plugged in and unplugged. The node watches for it, and says when it is up to date."""
    uses_network: bool = False
    """Whether requests are slow, and may cost money, count against a rate limit, or wake a sleeping server.

    The node then sends requests only when it has work to do. It does not poll or scrub the target, prefers other
    targets for reading, and does not update it during an automatic pause. A mounted share counts as a disk.
    """
    has_slow_requests: bool = False
    """Whether each request takes several round trips, so that their number limits the speed of a restore.

    The node then stores small blocks next to each other, and uses more memory for reading ahead.
    """
    may_be_absent: bool = False
    """Whether the location can look empty while the target still exists, as when a volume is not mounted.

    Such a target keeps counting, and is never created again automatically, which could fill the wrong disk.
    A target of any other kind counts as emptied if its location answers and has no descriptor.
    """
    has_parity: bool = False
    """Whether capsa can store parity beside its files, to correct bad sectors."""
    needs_credentials: bool = False
    """Whether capsa itself signs in, with the endpoint, region and credentials file of the target's address."""
    holds_node_stores: bool = False
    """Whether a node can keep its own store at such a location, so that `recover --from` looks for one there."""


FOLDER_KIND: Final = TargetKind(
    name="folder",
    form="a folder",
    is_path=True,
    is_removable=True,
    may_be_absent=True,
    has_parity=True,
    holds_node_stores=True,
)
S3_KIND: Final = TargetKind(
    name="s3",
    prefix="s3://",
    form="s3://BUCKET/PREFIX",
    uses_network=True,
    needs_credentials=True,
    holds_node_stores=True,
)
SFTP_KIND: Final = TargetKind(
    name="sftp",
    prefix="sftp://",
    form="sftp://USER@HOST/PATH",
    uses_network=True,
    has_slow_requests=True,
    may_be_absent=True,
)
RCLONE_KIND: Final = TargetKind(
    name="rclone",
    prefix="rclone:",
    form="rclone:REMOTE:PATH",
    uses_network=True,
    has_slow_requests=True,
    may_be_absent=True,
)
KINDS: Final = (FOLDER_KIND, S3_KIND, SFTP_KIND, RCLONE_KIND)
"""All kinds that this version can use."""
FORMS: Final = f"{', '.join(kind.form for kind in KINDS[:-1])} or {KINDS[-1].form}"
"""A phrase for help texts and errors that lists all ways to write a backup target's location."""
ORIGINAL_KINDS: Final = (FOLDER_KIND, S3_KIND)
"""The kinds that a stored record of targets has in its first list (`capsa.core.targets.record`)."""

UNKNOWN_KIND: Final = TargetKind(name="unknown", uses_network=True, may_be_absent=True)
"""Stands for any kind that a later version has added. Such a target stays in all lists, but cannot be opened."""


def kind_of(location: str) -> TargetKind:
    """Return the kind of a stored location. The absolute paths of all operating systems are folders."""
    if not _SCHEME.match(location):
        return FOLDER_KIND
    return next((kind for kind in KINDS if kind.prefix and location.startswith(kind.prefix)), UNKNOWN_KIND)
