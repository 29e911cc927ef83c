"""Open a sign-in link in the user's browser, without putting the link into the arguments of a process.

Every user of a computer can read those arguments, and could use the link first. So the browser is given the name of a
private file that forwards it to the link, as Jupyter does.
"""

from __future__ import annotations

import atexit
import html
import os
import ssl
import time
import webbrowser
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Final

from capsa.api.runtime import SystemEntropy
from capsa.api.web.endpoint import is_link_used
from capsa.platform.desktop import folders_for_browser
from capsa.platform.privacy import create_private_file, is_private

_PREFIX: Final = "capsa-sign-in-"
_BROWSER_START_SECONDS: Final = 60
"""How long the file waits for a browser that is still starting."""
_POLL_SECONDS: Final = 0.25
_LEFTOVER_SECONDS: Final = 600
"""The age from which a file was left by a killed process."""
_PAGE: Final = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="color-scheme" content="light dark">
<meta http-equiv="refresh" content="0;url={link}">
<title>capsa</title>
<p>Opening capsa. If nothing happens, open this link in your browser: <a href="{link}">{link}</a></p>
</html>
"""


def open_in_browser(link: str, tls: ssl.SSLContext | None) -> None:
    """Open a sign-in link if there is a browser, and block until the link was used, or for a minute.

    `tls` is the context that verifies the node's certificate at an `https` link.
    """
    with _forwarding_file(link) as file:
        if file is None or not webbrowser.open(file.as_uri()):
            return
        until = time.monotonic() + _BROWSER_START_SECONDS
        while time.monotonic() < until and not is_link_used(link, tls):
            time.sleep(_POLL_SECONDS)


@contextmanager
def _forwarding_file(link: str) -> Iterator[Path | None]:
    """Provide a private file that forwards to a link, or None if no folder can hold one."""
    for folder in folders_for_browser():
        file = folder / f"{_PREFIX}{SystemEntropy().take(8).hex()}.html"
        remove = partial(_remove, file)
        # The program may exit while this runs in a background thread.
        atexit.register(remove)
        try:
            if _write_privately(file, _PAGE.format(link=html.escape(link))):
                _remove_leftovers(folder)
                yield file
                return
        finally:
            remove()
            atexit.unregister(remove)
    yield None


def _write_privately(file: Path, text: str) -> bool:
    """Create a file, and write a text into it if other users cannot read it there. Return whether that succeeded."""
    try:
        with os.fdopen(create_private_file(file, os.O_WRONLY), "wb") as opened:
            if not is_private(file):
                return False
            opened.write(text.encode())
    except OSError:
        return False
    return True


def _remove_leftovers(folder: Path) -> None:
    with suppress(OSError):
        for file in folder.glob(f"{_PREFIX}{'[0-9a-f]' * 16}.html"):
            if file.stat().st_mtime < time.time() - _LEFTOVER_SECONDS:
                _remove(file)


def _remove(file: Path) -> None:
    # A file that stays is harmless, because its link works only once, and for ten minutes.
    with suppress(OSError):
        file.unlink()
