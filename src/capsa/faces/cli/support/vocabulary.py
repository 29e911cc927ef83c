"""The words that capsa's own messages are made of."""

from __future__ import annotations

import errno
import os
import re
import signal
from functools import cache
from pathlib import Path
from typing import Final

import capsa

_SPEAKING: Final = (
    "api",
    "client",
    "core",
    "net",
    "node",
    "stores",
    "errors.py",
    "faces/http",
    "faces/cli/runner.py",
)
"""What logs and judges. Examples for people, with names of files, are elsewhere."""
_WORD: Final = re.compile(r"[a-z]+")


@cache
def vocabulary() -> frozenset[str]:
    """Return all words, in lower case, of capsa's code and of the system's errors; none where the code is not readable.

    A program that was packed into one file may lack it: then texts say less.
    """
    package = Path(capsa.__file__).parent
    texts = [os.strerror(number) for number in errno.errorcode] + [number.name for number in signal.Signals]
    for name in _SPEAKING:
        place = package / name
        for file in [place] if place.is_file() else place.rglob("*.py"):
            texts.append(file.read_text("utf-8"))
    return frozenset(word for text in texts for word in _WORD.findall(text.lower()))
