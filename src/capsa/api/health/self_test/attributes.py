"""Self-test checks for extended attributes and the mount table."""

from __future__ import annotations

import os
from pathlib import Path

from capsa.api.health.self_test.assertions import closing
from capsa.platform.extended import HAS_EXTENDED, Target, get_extended, list_extended, set_extended
from capsa.platform.files import open_file
from capsa.platform.machine.mounts import OWN_KIND, devices_of, name_file_systems, real_path
from capsa.platform.status import is_same_file, read_status


def check_extended_attributes_are_set_replaced_and_removed(place: Path) -> str | None:
    path = str(place / "file")
    with closing(open_file(path, os.O_RDWR | os.O_CREAT)) as descriptor:
        before = list_extended(path)
        targets: tuple[Target, ...] = (path, descriptor)
        for name in (b"user.tags", b"user.com.apple.ResourceFork"):
            assert get_extended(path, name) is None
            if not set_extended(path, name, b"first"):
                assert list_extended(path) == before
                return "The temporary folder cannot hold extended attributes." if HAS_EXTENDED else None
            for target in targets:
                for value in (b"a long\0value", b"short", None):
                    assert set_extended(target, name, value)
                    assert get_extended(path, name) == value
                    assert list_extended(descriptor) == sorted([*before, name] if value else before)
    return None


def check_the_mount_table_has_the_folder(place: Path) -> None:
    real, points = real_path(str(place)), name_file_systems()
    assert is_same_file(read_status(real), read_status(place))
    assert not points or any(map(Path(real).is_relative_to, points))
    assert read_status(place).st_dev not in devices_of({OWN_KIND}, [str(place)])
