"""A process that removes a temporary cluster if its program is killed, which it notices by the end of its stdin."""

from __future__ import annotations

import sys


def main(folder: str) -> None:
    """Wait for the end of stdin, and then stop and delete the cluster."""
    sys.stdin.buffer.read()
    # These imports are deferred, because a program that exits normally kills this process before they are needed.
    import asyncio
    import shutil
    from pathlib import Path

    from capsa.api.cluster.control import Cluster
    from capsa.api.cluster.layout import read_manifest

    # If there is no manifest, the program was killed before it had created any node.
    if read_manifest(Path(folder)) is not None:
        asyncio.run(Cluster(Path(folder)).remove())
    shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main(sys.argv[1])
