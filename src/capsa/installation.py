"""Detect how capsa was installed, in order to tell the user how to add an optional dependency (an extra).

capsa is not on PyPI. Installing it by name would fetch nothing, or a stranger's package.
"""

from __future__ import annotations

import json
import re
import shlex
import sys
from pathlib import Path
from typing import Final
from urllib.parse import unquote, urlsplit

DEBIAN_PROGRAM: Final = "/usr/lib/capsa/capsa"
_CONTAINER: Final = "container"
"""What `packages/container/Containerfile` records as the installer."""
_WINDOWS: Final = "windows"
"""What `packages/windows/assemble.py` records as the installer."""
_EXTRAS: Final = ("cloud", "dav", "fsspec", "fuse", "grpc", "heic", "iroh", "keychain", "lan", "s3", "ws")
_REQUIREMENT: Final = re.compile(r"""(([\w.-]+)[^;]*?) *; *extra *== *["'](\w+)["']""")


def how_to_add(extra: str) -> str:
    """Return a sentence that says how to install the packages of an extra, such as `ws`, for this capsa."""
    if getattr(sys, "frozen", False):  # it has all extras that it can use
        if extra == "heic":
            return "This package leaves it out, because it is under the GPL. Install capsa with pip to add it."
        if sys.executable == DEBIAN_PROGRAM:
            return "It is part of the Debian package: install that again."
        return "It is part of the single file: delete ~/.local/lib/capsa, and the file unpacks itself again."

    from importlib import metadata  # here: it takes long to import

    try:
        installed = metadata.distribution("capsa")
    except metadata.PackageNotFoundError:
        clone = Path(__file__).parents[2]
        return _run(sys.executable, "-m", "pip", "install", "--editable", f"{clone}[{extra}]")

    installer = (installed.read_text("INSTALLER") or "").strip()
    found = [match for line in installed.requires or () if (match := _REQUIREMENT.fullmatch(line))]
    # Installers replace the extras that they were given before.
    present = {match[3] for match in found if match[3] in _EXTRAS and any(metadata.distributions(name=match[2]))}
    extras = ",".join(sorted({*present, extra}))
    source, editable = _source(installed.read_text("direct_url.json"))
    # By their own names, the packages need no source of capsa, which may be gone or newer.
    packages = [match[1] for match in found if match[3] == extra]

    if installer == _WINDOWS:
        if extra in ("fsspec", "fuse", "heic"):
            return "The installer for Windows leaves it out. Install capsa with pip to add it."
        return "It is part of the installer for Windows: run that again."
    if installer == _CONTAINER:
        return f"Build the image again with --build-arg EXTRAS={extras}."
    if Path(sys.prefix, "pipx_metadata.json").exists():
        return _run("pipx", "inject", Path(sys.prefix).name, *packages)
    if Path(sys.prefix, "uv-receipt.toml").exists() and source:
        wanted = f"capsa[{extras}] @ {source}" if "://" in source else f"{source}[{extras}]"
        return _run("uv", "tool", "install", *(["--editable"] if editable else []), wanted)
    words = ["--editable", f"{source}[{extra}]"] if editable and source else packages
    if installer == "uv":
        return _run("uv", "pip", "install", "--python", sys.executable, *words)
    return _run(sys.executable, "-m", "pip", "install", *words)


def _source(direct_url: str | None) -> tuple[str, bool]:
    """Return the path or URL from which capsa was installed (PEP 610), and whether the install is editable.

    The path is empty if it is unknown or no longer exists.
    """
    try:
        facts = json.loads(direct_url or "")
        url = urlsplit(facts["url"])
        if "vcs_info" in facts:
            return f"{facts['vcs_info']['vcs']}+{facts['url']}@{facts['vcs_info']['commit_id']}", False
        if url.scheme != "file":
            return facts["url"], False
        path = unquote(url.path)
        return (path, bool(facts.get("dir_info", {}).get("editable"))) if Path(path).exists() else ("", False)
    except ValueError, LookupError, TypeError, OSError:
        return "", False


def _run(*words: str) -> str:
    if sys.platform == "win32":  # whose shells take no program in single quotes
        command = " ".join(f'"{word}"' if re.search("[ <>&,;]", word) else word for word in words)
    else:
        command = shlex.join(words)
    return f"Install it with: {command}"
