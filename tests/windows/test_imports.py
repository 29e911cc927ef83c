"""Every module can be imported on Windows, also those that are loaded late or rarely."""

from __future__ import annotations

from importlib import import_module
from pathlib import Path

import capsa


def test_no_module_needs_what_windows_lacks():
    package = Path(capsa.__file__).parent
    failed = {}
    for file in package.rglob("*.py"):
        parts = file.relative_to(package.parent).with_suffix("").parts
        if parts[1] == "platform" and parts[2] in ("linux", "macos", "posix"):
            continue
        try:
            import_module(".".join(parts).removesuffix(".__init__"))
        except (AssertionError, AttributeError, ImportError, OSError) as error:
            if getattr(error, "name", None) not in (
                "grpc",
                "iroh",
                "mfusepy",
                "websockets",
                "zeroconf",
                "awscrt",
                "multipart",
            ):
                failed[file] = error
    assert not failed
