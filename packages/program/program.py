"""Where capsa begins when Python is packed with it: see `capsa.spec`."""

from __future__ import annotations

import os
import runpy
import sys


def main() -> int:
    """Run capsa. What it starts by `sys.executable` is this program, too, which thus takes `-m` as Python does."""
    # What PyInstaller sets is for this process. Programs that it starts use the system's libraries.
    before = os.environ.pop("LD_LIBRARY_PATH_ORIG", None)
    for name in [name for name in os.environ if name == "LD_LIBRARY_PATH" or name.startswith("_PYI_")]:
        del os.environ[name]
    if before is not None:
        os.environ["LD_LIBRARY_PATH"] = before
    # The one file that `start.sh` unpacked stays where it is; the folder may be gone when the file is replaced.
    sys.executable = os.environ.pop("_CAPSA_FILE", sys.executable)

    words = sys.argv[1:]
    if words[:1] == ["-P"]:
        del words[0]
    if words[:1] == ["-m"] and len(words) > 1:
        sys.argv[1:] = words[2:]
        runpy.run_module(words[1], run_name="__main__", alter_sys=True)
        return 0
    from capsa.__main__ import main as run

    return run()


sys.exit(main())
