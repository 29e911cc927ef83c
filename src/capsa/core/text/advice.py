"""Reword messages for a person without a terminal: name the place on the page, and no option of a command."""

from __future__ import annotations

import re
from typing import Final

BORROWED_PLACE: Final = "only in another computer's backup on a shared target, and that computer can delete it"
BORROWED_HINT: Final = "Plug in that target, make sure that it has space, and run 'capsa target sync'."
UNPLUGGED_HINT: Final = "Plug in its disk, and try again."
"""The hint of a `NotFoundError` for a block that is not known to be lost, since a target could not be read."""
_ON_THE_PAGE: Final = {
    r"Store files with --copies 1 or more\.": "Choose more copies under Settings.",
    r"Run 'capsa kit' to print them\.": "Print them under First steps.",
    r"run 'capsa copies \d+'": "lower their number under Settings",
    r"Ask for more \('owner_limit'[^)]*\)": "Ask for more space",
    r"run 'capsa revoke' for one that is lost": "remove one that is lost under Network",
    r"Run 'capsa unlock', then 'capsa doctor' to count the files\.": "Open Files to have them counted.",
    r"Run 'capsa doctor' to count the files\.": "They are being counted.",
    r"Run 'capsa unlock[^.]*(for permanent options|has ways that last|or else [^.]*|systemd credential [\w-]+)\.": (
        "Under Settings, let capsa unlock your keys."
    ),
    r", or run 'capsa unlock'": "",
    r"run 'capsa unlock'": "your keys are locked; see Backups",
    r"If that was (meant|intended), run 'capsa (meant|acknowledge)'\.[^.]*\.": (
        "If that was intended, acknowledge it under Backups."
    ),
    r"(remove it from|take it out of) capsa\.toml": "stop its backup under Backups",
    r"Run 'capsa status' there[^.]*\.": "Open capsa on that computer.",
    r"Run 'capsa unpublish' first[^.]*\.": "Stop publishing it under Shared first.",
    r"Run 'capsa up' here while a member's node runs\.": "Leave this computer on, and see First steps.",
    r"Invite a person who will keep copies for you\.": "Invite a person to keep copies, or add a disk under Backups.",
    r"in its place, run 'capsa target add FOLDER'": "in its place, add it under Backups",
    r"add it with 'capsa target add', and run 'capsa repair'": "add it under Backups",
    r"accept the loss with 'capsa acknowledge --lost-catalogs'": "choose Accept the loss there",
    r"Add a target on another disk,": "Add another disk under Backups,",
    r"Run 'capsa target sync' while a target is plugged in\.": "Plug in your disk, or choose Update now under Backups.",
    r"Run 'capsa target sync' for advice\.": "Choose Update now under Backups for advice.",
    r", and run 'capsa target sync'": ", and choose Update now under Backups",
    r"Run 'capsa target sync'": "Choose Update now under Backups",
    r"run 'capsa target remove'": "remove it there",
    r"first run: capsa target remove .*": "first remove that disk under Backups.",
    r"To continue with it, .*capsa target remove \w+\)\.": "Add it again or forget it under Backups.",
    r"run 'capsa recover --replaces \w+' if this computer replaces it, or else 'capsa revoke \w+'": (
        "replace it, or remove it under Network"
    ),
    r"Run 'capsa revoke' for any other that is lost": "Remove any other that is lost under Network",
    r"Name a file with 'capsa up --store-credentials'[^.]*\.": "Name the file with the access key.",
    r", or back up with --download-cloud-files.*": ".",
    r"^--folder names": "This names",
    r"Run 'capsa resume .*": "Choose Restore my folders.",
    r"Run the command again": "Try again",
    r"; to get them: capsa get .*": "; they are under Earlier days.",
    r": give --before and --after [^.]*\.": ", which are not run here.",
    r" Name the place: capsa resume .*": "",
}
_OF_TERMINAL: Final = re.compile(r"^(See )?'capsa |(^|[ '(])(--[a-z]{2}|-[or]\b)")
_SENTENCE_END: Final = re.compile(r"(?<=[.?]) (?=[A-Z'-])")


def plain_advice(text: str) -> str:
    """Return a hint as the page says it; nothing if it only helps at a terminal."""
    return " ".join(one for one in _sentences(text) if not _OF_TERMINAL.search(one))


def plain_message(text: str) -> str:
    """Return the same of a message with its hint. The first sentence stays: a file's name may look like an option."""
    first, *rest = _sentences(text)
    return f"{first} {plain_advice(' '.join(rest))}".strip()


def _sentences(text: str) -> list[str]:
    for pattern, plain in _ON_THE_PAGE.items():
        text = re.sub(pattern, plain, text)
    return _SENTENCE_END.split(text)
