"""Network drives that refuse to sync folders, against fakes of fsync(2) and of the full sync of macOS."""

from __future__ import annotations

import errno
import os
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from capsa.platform import durable_files


@pytest.mark.parametrize("system", ["linux", "darwin"])
@pytest.mark.parametrize("number", [errno.EINVAL, errno.ENOENT, errno.ENOTSUP, errno.EIO])
@pytest.mark.parametrize("name", [".", "file"])
def test_only_the_refusal_of_a_folder_is_ignored(tmp_path, monkeypatch, system, number, name):
    def refuse(*_):
        raise OSError(number, "Refused")

    (tmp_path / "file").touch()
    monkeypatch.setattr(durable_files, "sys", SimpleNamespace(platform=system))
    monkeypatch.setattr(durable_files, "fcntl", SimpleNamespace(fcntl=refuse))
    monkeypatch.setattr(os, "fsync", refuse)
    syncs = [durable_files.sync_with_metadata, durable_files.sync_to_drive]
    syncs += [durable_files.sync_entries, durable_files.sync_open_folder] if name == "." else []
    syncs += [lambda one: durable_files.flush_drives([one])] if system == "darwin" else []
    descriptor = os.open(tmp_path / name, os.O_RDONLY)
    for sync in syncs:
        with nullcontext() if name == "." and number != errno.EIO else pytest.raises(OSError, match="Refused"):
            sync(descriptor)
    os.close(descriptor)
