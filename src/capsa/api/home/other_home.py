"""Open another computer's data directory read-only, to recover from it. Its keys are never read."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from capsa.api.home.folder import DataDirectory
from capsa.api.home.read_only import borrow_files
from capsa.errors import HomeError, from_os_error
from capsa.stores.disk import BorrowingDisk
from capsa.stores.ownership import make_folder
from capsa.stores.targets.contents import BorrowedDisk


@asynccontextmanager
async def borrow_home(other: Path | None, scratch: Path) -> AsyncIterator[BorrowedDisk]:
    """Provide a temporary working copy of another data directory's block store and state.

    The copy is made in the folder `scratch`, and deleted afterwards. It is empty if `other` is None.
    """

    def lay_out() -> BorrowedDisk:
        with suppress(FileNotFoundError):
            # A killed process may have left the folder behind.
            shutil.rmtree(scratch)
        make_folder(scratch, parents=False)
        if other is not None:
            borrow_files(other, scratch, "store", ("state.db", "store/index.db"))
            # The membership statements are optional here, because `state.db` may have them too.
            with suppress(HomeError):
                return BorrowedDisk(BorrowingDisk(scratch), DataDirectory.open(other).credentials().statements)
        return BorrowedDisk(BorrowingDisk(scratch))

    try:
        try:
            borrowed = await asyncio.to_thread(lay_out)
        except OSError as error:
            hint = "Check that you may read all of it, and that this computer's disk has space."
            raise from_os_error(error, f"The index of {other or 'the bucket'} cannot be copied", hint) from None
        yield borrowed
    finally:
        shutil.rmtree(scratch, ignore_errors=True)
