"""capsa on a disk that hangs: each sync waits while the file `hang` lies beside the home.

`NodeProcess` runs it as a `module`.
"""

from __future__ import annotations

import sys
import time
from pathlib import Path

from capsa.__main__ import main
from capsa.stores.disk import SystemFile

HANG = Path(sys.argv[sys.argv.index("--home") + 1]).with_name("hang")
sync = SystemFile.sync


def hanging(file: SystemFile) -> None:
    """Sync once the disk works."""
    if HANG.exists():
        HANG.with_name("hangs").touch()
    while HANG.exists():
        time.sleep(0.05)
    sync(file)


if __name__ == "__main__":
    SystemFile.sync = hanging  # type: ignore[assignment, method-assign]
    sys.exit(main())
