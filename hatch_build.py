"""Writes into wheels and source archives which commit they were made from (see `capsa.api.home.builds`)."""

from __future__ import annotations

import subprocess
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class CommitHook(BuildHookInterface):
    """Adds the file `commit.txt` to the package, except where git knows no commit, as in a source archive."""

    _file: Path | None = None

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if version == "editable" or not (Path(self.root) / ".git").exists():
            return  # a clone is asked when it runs; a source archive has the file
        command = ["git", "-C", self.root, "describe", "--always", "--abbrev=10", "--exclude=*", "--dirty=+"]
        try:
            described = subprocess.run(command, capture_output=True, check=True).stdout
        except OSError, subprocess.SubprocessError:
            return
        with tempfile.NamedTemporaryFile(delete=False) as file:
            file.write(described)
        self._file = Path(file.name)
        folder = "capsa" if self.target_name == "wheel" else "src/capsa"
        build_data["force_include"][file.name] = f"{folder}/commit.txt"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        if self._file is not None:
            self._file.unlink()
