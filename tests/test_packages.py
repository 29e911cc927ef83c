"""The scripts and recipes in `packages`, as far as they can be tried without building anything."""

from __future__ import annotations

import subprocess
from itertools import pairwise
from pathlib import Path

import pytest

from capsa import __version__
from tests.releases.capsas import COMMITS

ROOT = Path(__file__).parents[1]
PACKAGES = ROOT / "packages"


@pytest.mark.full
def test_the_debian_version_comes_after_all_releases_and_before_its_own() -> None:
    def debian(version):
        return subprocess.check_output(["sh", PACKAGES / "debian/version.sh", version], text=True).strip()

    for versions in (["0.2.0", "0.3.0.dev0", "0.3.0rc1", "0.3.0"], [max(COMMITS), __version__]):
        for earlier, later in pairwise(map(debian, versions)):
            subprocess.run(["dpkg", "--compare-versions", earlier, "lt", later], check=True)
