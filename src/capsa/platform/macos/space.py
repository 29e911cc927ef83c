"""Ask Core Foundation for the available space of a volume, as Finder shows it."""

from __future__ import annotations

import ctypes
import os
from contextlib import ExitStack
from ctypes import byref, c_bool, c_int64, c_long, c_void_p
from pathlib import Path
from typing import Final

_LIBRARY: Final = "/System/Library/Frameworks/CoreFoundation.framework/CoreFoundation"
_KEY: Final = "kCFURLVolumeAvailableCapacityForImportantUsageKey"
_SINT64: Final = 4
"""kCFNumberSInt64Type, which asks for a number as a signed integer of 64 bits."""


def available_capacity(path: Path) -> int:
    """Return the free and the purgeable bytes of a path's volume together; 0 if macOS does not report them."""
    try:
        library, key = _load()
    except OSError, ValueError:
        return 0
    name, number, size = os.fsencode(path), c_void_p(), c_int64()
    with ExitStack() as owned:
        # A URL caches its properties, so each query needs a new one.
        url = c_void_p(library.CFURLCreateFromFileSystemRepresentation(None, name, c_long(len(name)), 0))
        if url.value:
            owned.callback(library.CFRelease, url)
            if library.CFURLCopyResourcePropertyForKey(url, key, byref(number), None) and number.value:
                owned.callback(library.CFRelease, number)
                library.CFNumberGetValue(number, c_long(_SINT64), byref(size))
    return size.value


def _load() -> tuple[ctypes.CDLL, c_void_p]:
    """Return the library, and the key of the property for the available capacity."""
    library = ctypes.CDLL(_LIBRARY)
    library.CFURLCreateFromFileSystemRepresentation.restype = c_void_p
    library.CFURLCopyResourcePropertyForKey.restype = c_bool
    return library, c_void_p.in_dll(library, _KEY)
