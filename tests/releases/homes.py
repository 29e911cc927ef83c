"""The homes that releases left here, and what must come out of them for ever. They are opened in copies only."""

from __future__ import annotations

import hashlib
import json
from pathlib import Path
from typing import Any, Final

from tests.releases.capsas import unpack

HOMES: Final = Path(__file__).with_name("homes")
RELEASES: Final = sorted(path.stem for path in HOMES.glob("*.json"))
LAPTOP, DESKTOP, BEN = "laptop", "desktop", "ben"
"""Ann's two devices, and the other member."""
CLOUD, BUCKET = "cloud", "bucket"
"""A home in a network of its own whose store is a bucket, and the folder with that bucket's objects."""

TARGETS: Final = Path(__file__).with_name("targets")
RELEASES_WITH_TARGETS: Final = sorted(path.stem for path in TARGETS.glob("*.json"))
SHARED, SOLE = "shared", "sole"
"""The target of the laptop and the desktop, and the target that has the only copy of the netbook's files."""
NETBOOK: Final = "netbook"
MOVED: Final = "moved"
"""The target of the tablet, which has changed networks. Only releases from 0.6.0 on have these two."""
TABLET: Final = "tablet"
FOLDERS: Final = {LAPTOP: "letters", DESKTOP: "music", NETBOOK: "scans", TABLET: "sketches"}
"""The folder that each computer has backed up to its target."""

CLUSTERS: Final = Path(__file__).with_name("clusters")
RELEASES_WITH_CLUSTERS: Final = sorted(path.stem for path in CLUSTERS.glob("*.json"))
FIRST_HOST: Final = "store1"
"""The host of a cluster that has the local access key."""
SECOND_HOST: Final = "store2"
THIRD_HOST: Final = "store3"
"""The cluster of release 0.5.0 lacks this host."""
CLUSTER_BUCKET: Final = "reports"


def manifest(release: str) -> dict[str, Any]:
    """Return what must come out of a release's homes (`tests.releases.add` says what that is)."""
    told: dict[str, Any] = json.loads((HOMES / f"{release}.json").read_text(encoding="utf-8"))
    return {"snapshots": [], "offloaded": [], "published": {}, "secrets": 0, **told}


def lay_out(release: str, folder: Path) -> None:
    """Copy a release's homes, and the kits that it printed, into a folder."""
    unpack((HOMES / f"{release}.tar.xz").read_bytes(), folder)


def use_bucket(home: Path, url: str) -> None:
    """Write the settings of a home whose store is the bucket of the tests' S3 service at `url`."""
    (home / "capsa.toml").write_text(f'store = "s3://pool/node"\nstore_endpoint = "{url}"\ncapacity = "1GB"\n')


def tree(folder: Path) -> dict[str, dict[str, Any]]:
    """Describe all that lies in a folder, by its path there; of folders only the empty ones."""
    return {
        str(path.relative_to(folder)): _facts(path)
        for path in sorted(folder.rglob("*"))
        if path.is_symlink() or not path.is_dir() or not any(path.iterdir())
    }


def _facts(path: Path) -> dict[str, Any]:
    facts: dict[str, Any] = {"mtime_ns": path.lstat().st_mtime_ns}
    if path.is_symlink():
        return {**facts, "link": str(path.readlink())}
    facts["mode"] = f"{path.stat().st_mode & 0o777:o}"
    return facts if path.is_dir() else {**facts, "sha256": hashlib.sha256(path.read_bytes()).hexdigest()}
