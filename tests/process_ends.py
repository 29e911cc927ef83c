"""Wait for the end of any process on Linux, whether or not it is a child."""

from __future__ import annotations

import ctypes
import os


def watch_process(pid):
    """Return a descriptor that becomes readable when the process has ended.

    This is `os.pidfd_open`, which Python lacks if it was built with old headers, as conda-forge's is.
    """
    descriptor = ctypes.CDLL(None, use_errno=True).pidfd_open(pid, 0)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor
