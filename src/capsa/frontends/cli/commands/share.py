"""`capsa share`: print the cap (read capability) with which other members can read a file or folder.

JSON: `key, cap`
"""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from typing import Final

from capsa.advice import advise
from capsa.api.files.shares import share
from capsa.core.files.names import NotStoredError
from capsa.core.files.restore_paths import Selection
from capsa.errors import NotFoundError
from capsa.frontends.cli.options import add_stored_path
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.point_in_time import add_at, view_at
from capsa.frontends.cli.start import connect_command

EXPLANATION: Final = (
    "A cap (read capability) is a share token. Any member of this network who has the cap can read this version of "
    "this file, and nothing else. A cap cannot be revoked, so send it over a private channel.\n\n"
    "The cap of a folder gives access to the folder as it is now. For this, capsa creates a snapshot named 'shared', "
    "which keeps the files until you forget it. To let all members read a folder including its later changes, use "
    "'capsa publish'."
)
EXAMPLES: Final = (
    ("capsa share photos/sea.jpg > cap.txt", "save the cap of a file in cap.txt"),
    ("capsa share photos/2024 > cap.txt", "share a folder; others fetch it with 'capsa get -r --cap-file'"),
    ("capsa share report.txt --at 2026-12-15", "print the cap of the version that was current on that day"),
    (
        "capsa share sea.jpg | ssh ben capsa get - -o sea.jpg",
        "send the cap directly to the computer that fetches the file",
    ),
)


def add_options(parser: ArgumentParser) -> None:
    add_stored_path(parser)
    add_at(parser)


async def main(options: Namespace, screen: Screen) -> None:
    """Print the cap (share token) of a file or folder. Nothing else goes to stdout, so that the cap can be piped."""
    asked = Selection.spellings(options.key)
    async with connect_command(options, keys=True) as context:
        view = await view_at("now" if options.at is None else options.at, context, asked, screen)
        try:
            shared = await share(view, asked, folders=True, at=options.at)
        except NotStoredError as error:
            # Unlike the original error, the new one gets no hint on how to read the files of other members.
            hint = advise("Only stored files can be shared: store it first with `capsa put {path}`.", path=options.key)
            raise NotFoundError(error.message, error.advice if options.at else hint + error.advice) from None
    screen.document({"key": shared.path, "cap": shared.cap})
    screen.result(shared.cap)
    what = f"the folder as it {'was then' if options.at else 'is now'}" if shared.folder else "this version of the file"
    command = "capsa get -r --cap-file FILE" if shared.folder else "capsa get --cap-file FILE"
    screen.note(
        f"Any member who has this cap can read {what}. A cap cannot be revoked. "
        f"Save it in a file, and ask the member to run '{command}'."
    )
