"""Selection of a command's data directory, and formatting of command lines for the user to paste."""

from __future__ import annotations

import os
import sys
from argparse import Namespace
from contextlib import suppress
from pathlib import Path

from capsa.core.text.typed_paths import with_tilde
from capsa.errors import HomeError, UsageError
from capsa.frontends.cli.options import expanded
from capsa.platform.status import path_exists
from capsa.shell import quote_all


def home_root(options: Namespace) -> Path:
    """Return the absolute path of the data directory: `--home`, else `CAPSA_HOME`, else the platform's default.

    Raises `UsageError` if the default is needed and the user has no home directory, as in many containers.
    """
    # This probably comes from an unset shell variable, so the default data directory must not be used.
    if options.home == "":
        raise UsageError("--home is empty.", "Name a folder, or leave out --home.")
    if options.home:
        return _expanded(options.home)
    if (usual := home_from_environment()) is not None:
        return usual
    from capsa.api.home.folder import default_home

    try:
        root = default_home()
        if root.is_absolute():
            return root
    except RuntimeError:
        # Without a home directory, the lookup either raises this error or, in older versions, leaves `~` unexpanded.
        pass
    raise UsageError("This user has no home directory.", "Choose a folder for capsa with --home.")


def home_to_suggest(options: Namespace) -> str:
    """Return the absolute path that `--home` names; empty if it is missing, or the same as `CAPSA_HOME`."""
    try:
        given = home_root(options) if options.home else ""
    except HomeError:
        # A command that needs its data directory reports this error itself.
        return ""
    with suppress(HomeError):
        if given and given == home_from_environment():
            return ""
    return str(given)


def home_from_environment() -> Path | None:
    """Return the data directory that `CAPSA_HOME` names, or None if the variable is not set."""
    named = os.environ.get("CAPSA_HOME")
    return _expanded(named) if named else None


def command_line(*arguments: str) -> str:
    """Return a quoted shell command that runs this installation of capsa with the arguments, from any folder."""
    # Imported lazily, because every command loads this module.
    import shutil

    program = Path(sys.executable if getattr(sys, "frozen", False) else sys.argv[0])
    if program.stem != "capsa":
        return quote_all([sys.executable, "-m", "capsa", *arguments])
    in_path = shutil.which("capsa")
    is_in_path = in_path is not None and Path(in_path).resolve().with_suffix("") == program.resolve().with_suffix("")
    return quote_all(["capsa" if is_in_path else str(program.absolute()), *arguments])


def _expanded(typed: str) -> Path:
    """Return the absolute path of a data directory, expanding a `~` or `$HOME` that the shell has left unexpanded.

    Raises `HomeError` for an unknown user, or if the data directory exists only under the unexpanded path.
    """
    root = Path(expanded(typed)).absolute()
    if not with_tilde(typed).startswith("~"):
        return root
    literal = Path(typed).absolute()
    folder = typed.partition("/")[0]
    if root == literal:
        raise HomeError(f"There is no user {literal.relative_to(Path.cwd()).parts[0][1:]!r}.", "Write the whole path.")
    if os.path.exists(literal / "home.json") and not path_exists(root):
        raise HomeError(f"The data directory {typed} is in a folder named '{folder}'.", f"Move {literal} to {root}.")
    return root
