"""Jobs on targets, which outlast the request that began them."""

from __future__ import annotations

import asyncio

import pytest

from capsa.advice import at_terminal
from capsa.errors import BusyError, NoSpaceError
from capsa.frontends.http.target_jobs import TargetJob, TargetJobs


async def test_a_target_has_one_job_at_a_time_and_its_failure_ends_no_other():
    began, may_end = asyncio.Event(), asyncio.Event()

    async def slow(count):
        count(2)
        count(3)
        began.set()
        await may_end.wait()
        return "It was updated."

    async def full(count):
        raise NoSpaceError("USB-2 is full.", at_terminal("Add --force."))

    async with asyncio.TaskGroup() as tasks:
        jobs = TargetJobs(tasks)
        jobs.begin("2", "sync", full)
        jobs.begin("1", "sync", slow)
        await began.wait()
        assert jobs.jobs["1"] == TargetJob("1", "sync", "running", 5)
        assert jobs.jobs["2"] == TargetJob("2", "sync", "failed", 0, "USB-2 is full.")
        with pytest.raises(BusyError):
            jobs.begin("1", "remove", slow)
        jobs.begin("2", "check", slow)
        may_end.set()
    assert [job.state for job in jobs.jobs.values()] == ["done", "done"]


async def test_closing_ends_running_jobs():
    async with asyncio.timeout(10), asyncio.TaskGroup() as tasks:
        jobs = TargetJobs(tasks)
        jobs.begin("1", "sync", lambda count: asyncio.Event().wait())
        jobs.close()
