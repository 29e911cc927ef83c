"""Copy and move files and folders, without sending their data."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from msgspec import Struct

from capsa.api.results import CopiedFile
from capsa.faces.http.operations import Call, Operation


class Move(Struct, frozen=True):
    """A file or folder, and its new name; with a slash at its end, `to` is the folder to go into.

    With `merge`, a folder is joined with one that exists. With `new_version`, also, a file that holds other bytes gets
    a version. With `only_new`, nothing is done where `to` holds a file, whatever its bytes are.
    """

    source: str
    to: str
    merge: bool = False
    new_version: bool = False
    only_new: bool = False

    @property
    def expected(self) -> Callable[[str | None], bool] | None:
        """Return the condition on the version that the target holds, if there is one."""
        return (lambda version: version is None) if self.only_new else None


class Copy(Move, frozen=True):
    """The same for a copy, which may be of one `version` of a file, by number or id."""

    version: str | int | None = None


class Copied(Struct, frozen=True):
    """The files under their new keys."""

    files: tuple[CopiedFile, ...]


async def copy_files(call: Call) -> Copied:
    """Copy a file or a folder."""
    body: Copy = call.body
    files = await call.client.copy(
        *(body.source, body.to),
        version=body.version,
        new_version=body.new_version,
        merge=body.merge,
        expected=body.expected,
    )
    return Copied(tuple(files))


async def move_files(call: Call) -> Copied:
    """Move a file or a folder."""
    body: Move = call.body
    files = await call.client.move(
        body.source, body.to, new_version=body.new_version, merge=body.merge, expected=body.expected
    )
    return Copied(tuple(files))


OPERATIONS: Final = (
    Operation("POST", "/api/v1/copy", "Copy a file or a folder.", copy_files, takes=Copy, returns=Copied),
    Operation("POST", "/api/v1/move", "Rename or move a file or a folder.", move_files, takes=Move, returns=Copied),
)
