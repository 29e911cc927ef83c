"""Nightly backups of a folder with many files."""

from __future__ import annotations

import asyncio

import pytest

from capsa.api.backup.jobs.status import read_records
from capsa.api.home.connection import connect_home
from capsa.api.home.settings import read_settings
from capsa.api.schedule.run import run_once
from capsa.core.backup.history import FolderHistory
from capsa.core.schedule import RunOrder

MANY = {f"many/{number}": str(number) for number in range(40)}


def night(ann, quiet_s=0.0, **more):
    """Run the one schedule as the node does."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("capsa.api.schedule.run.connect_running_node", connect_home)  # none runs
        patch.setenv("HOME", str(ann.folder))
        for name, value in more.items():
            patch.setenv(name, value)
        [rule] = read_settings(ann.home).scheduled
        history = read_records(ann.home).folders.get(rule.key, FolderHistory())
        return asyncio.run(run_once(RunOrder(str(ann.home), rule, history, quiet_s, snapshot=True)))
