"""Let atheris look for inputs by what code they reach: `python -m tests.fuzz.search TARGET [options of libFuzzer]`."""

from __future__ import annotations

import sys
import tempfile
from contextlib import suppress
from pathlib import Path

import atheris

from capsa.errors import CapsaError

with atheris.instrument_imports(include=["capsa.core", "capsa.net", "capsa.node.members.identity", "capsa.stores"]):
    from tests.fuzz.targets import TARGETS


def main() -> None:
    """Search until the options say it is enough; ends with another status than 0 if something falls over."""
    name, *options = sys.argv[1:]
    target = next(target for target in TARGETS if target.name == name)

    def run(data: bytes) -> None:
        with suppress(CapsaError):
            target.run(data)

    with tempfile.TemporaryDirectory() as folder:
        for number, seed in enumerate(target.seeds()):
            (Path(folder) / str(number)).write_bytes(seed)
        atheris.Setup([sys.argv[0], *options, folder], run)
        atheris.Fuzz()


if __name__ == "__main__":
    main()
