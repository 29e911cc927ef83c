"""A file that became a folder since it was put, or the other way round: what is stored makes way, into the bin."""

from __future__ import annotations

from collections.abc import Callable

from capsa.client.catalog.removal import Removed, Remover
from capsa.client.catalog.writer import ClashError
from capsa.core.files.names import SEPARATOR, folders_of
from capsa.core.files.restore_paths import Selection
from capsa.errors import CapsaError, IncompleteError, NotFoundError


class WayMaker:
    """Removes, as `rm` does, what keeps files of a put out."""

    def __init__(
        self,
        remover: Remover,
        may_replace: Callable[[str], bool],
        tell: Callable[[Removed], None],
        *,
        dry_run: bool = False,
    ) -> None:
        """Ask `may_replace` whether other keys may go for a file's key; call `tell` for each that goes, or would."""
        self._remover = remover
        self._may_replace = may_replace
        self._tell = tell
        self._dry_run = dry_run
        self._tried: dict[str, CapsaError | None] = {}
        self._files: set[str] = set()
        self._folders: list[tuple[str, str]] = []
        """What keeps a folder's metadata out, and the folder."""

    @property
    def keys(self) -> set[str]:
        """Return the keys to put again, with the folders above: they may have been without files for a moment."""
        made = {place for place, error in self._tried.items() if error is None}
        above = {folder for place in made for folder in folders_of(place)}
        return self._files | above | {folder for place, folder in self._folders if place in made}

    async def left_of(self, key: str, error: CapsaError | None, *, of_folder: bool = False) -> CapsaError | None:
        """Return why a file still cannot be stored, after other keys made way for it; None if it can.

        What is retained makes no way, and then nothing else does. Nor does anything for the metadata `of_folder`s:
        none of the files in it may be readable.
        """
        if not isinstance(error, ClashError) or not self._may_replace(key):
            return error
        above = error.other == key or key.startswith(error.other + SEPARATOR)
        place = error.other if above else key + SEPARATOR
        if of_folder:
            self._folders.append((place, key))
            return error
        if place not in self._tried:
            try:
                self._tried[place] = await (self._remove_file(place) if above else self._remove_folder(key))
            except IncompleteError as refusal:  # other files can be stored all the same
                self._tried[place] = refusal
        if self._tried[place] is None:
            self._files.add(key)
        return self._tried[place]

    async def _remove_file(self, key: str) -> CapsaError | None:
        """Remove a key alone: another device, or another command, may have stored files under it meanwhile."""
        outcomes = self._remover.preview([key]) if self._dry_run else self._remover.remove([key])
        async for removed in outcomes:
            if isinstance(removed.error, NotFoundError):  # it made way for another command
                return None
            if removed.error is not None:
                return removed.error
            self._tell(removed)
        return None

    async def _remove_folder(self, key: str) -> CapsaError | None:
        """Remove a key and all that lies under it."""
        selection = Selection(key)
        async for removed in self._remover.preview_under(selection):
            if removed.error is not None:
                return removed.error
            if self._dry_run:
                self._tell(removed)
        if not self._dry_run:
            async for removed in self._remover.remove_under(selection):
                if removed.error is not None:
                    return removed.error
                self._tell(removed)
        return None
