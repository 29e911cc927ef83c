"""A network of real processes under load, while whatever can go wrong does; then all is healed, and judged.

    python -m tests.torture [--minutes 20] [--seed N] [--folder DIR] [--transport ws]

The seed decides which troubles come when; it is printed. Everything runs in namespaces of its own, for processes,
mounts and networks, and is gone with them however this ends.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import random
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from tests.net.all_transports import WITHOUT_TLS
from tests.torture.account import Account
from tests.torture.play import play

_APART = ("unshare", "--map-root-user", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.torture", description="Torture a network of real processes.")
    parser.add_argument("--minutes", type=float, default=20.0, help="for how long, without set-up and judgement")
    parser.add_argument("--seed", type=int, default=random.getrandbits(32), help="decides which troubles come when")
    parser.add_argument("--folder", type=Path, help="a new folder to work in, which is kept")
    parser.add_argument(
        "--transport", choices=WITHOUT_TLS, default="tcp", help="the transport by which all nodes listen"
    )
    options = parser.parse_args()
    print(f"{options.minutes:g} minutes of torture, --seed {options.seed} --transport {options.transport}", flush=True)
    account = Account()
    began = time.monotonic()
    with ExitStack() as stack:
        folder = options.folder or Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="capsa-torture-")))
        folder.mkdir(parents=True, exist_ok=True)
        try:
            asyncio.run(play(folder.absolute(), options.seed, options.minutes * 60, account, options.transport))
        except KeyboardInterrupt:
            raise SystemExit(130) from None
        except BaseException:
            print("The last troubles:", *account.last, sep="\n  ")
            raise
        finally:
            print(*account.lines(), f"{time.monotonic() - began:.0f} seconds in all", sep="\n", flush=True)
    # Namespaces last as long as a process is in them.
    left = [path.name for path in Path("/proc").iterdir() if path.name.isdigit() and path.name != str(os.getpid())]
    assert not left, f"processes are left: {left}"
    print("All is well, and nothing is left.")


if __name__ == "__main__":
    if os.getpid() == 1:  # as whoever comes first in a namespace of processes
        main()
    else:
        os.execvp(_APART[0], [*_APART, sys.executable, "-m", "tests.torture", *sys.argv[1:]])
