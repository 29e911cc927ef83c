"""Folders that the page brings back: each once at a time, and a failure ends only its own job."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

import pytest

from capsa.advice import Advice, at_terminal
from capsa.api.results import Restoration, Resumption
from capsa.client.gaps import GapLog
from capsa.errors import NotFoundError, RefusedError
from capsa.frontends.http.restorations import Restorations


class Home:
    """Has paused folders; each restore waits half way until it may go on."""

    def __init__(self, **failures: Exception) -> None:
        self.failures, self.restored, self.flaws = failures, [], {}
        self.gaps = GapLog()
        self.half_way, self.go_on, self.resumed = asyncio.Event(), asyncio.Event(), asyncio.Event()

    async def backups(self):
        states = {"letters": "paused", "photos": "paused", "music": "elsewhere"}
        return SimpleNamespace(
            folders=[
                SimpleNamespace(key=key, state=state, device="id", restored=False) for key, state in states.items()
            ]
        )

    async def restore_backup(self, key, folder, device, progress, wait, on_wait):
        self.restored.append(key)
        progress(Restoration(key, "/here", None, files=1))
        if wait:
            on_wait(["cat"])
            await asyncio.Event().wait()
        self.half_way.set()
        await self.go_on.wait()
        return Restoration(
            key, "/here", None, files=2, advice=("Restored." + at_terminal("Run `capsa ls`."),), **self.flaws
        )

    async def resume_backup(self, key, folder):
        if key in self.failures:
            raise self.failures.pop(key)
        self.resumed.set()
        return Resumption(key, "/here", "", (), advice=(Advice.of("Resumed."), at_terminal("Add --anyway.")))


async def test_a_second_click_finds_the_job_that_runs() -> None:
    restorations = Restorations(home := Home())
    running = asyncio.create_task(restorations.run())
    await restorations.begin("photos")
    await home.half_way.wait()
    again = await restorations.begin("photos")
    assert (again.state, again.progress.files) == ("running", 1)
    home.go_on.set()
    await home.resumed.wait()
    done = restorations.jobs["photos"]
    assert (done.state, done.notes, home.restored) == ("done", ("Restored.", "Resumed."), ["photos"])
    running.cancel()


async def test_a_job_that_waits_for_a_holder_holds_up_no_other_and_can_be_stopped() -> None:
    restorations = Restorations(home := Home())
    running = asyncio.create_task(restorations.run())
    home.go_on.set()
    await restorations.begin("letters", wait=True)
    await restorations.begin("photos")
    await home.resumed.wait()
    assert [(job.state, job.waiting_for) for job in restorations.jobs.values()] == [("running", ("cat",)), ("done", ())]
    with pytest.raises(NotFoundError):
        restorations.stop_waiting("photos")
    assert restorations.stop_waiting("letters").state == "failed"
    home.resumed.clear()
    await restorations.begin("letters")
    await home.resumed.wait()
    running.cancel()


@pytest.mark.parametrize(("error", "told"), [(RefusedError("It lacks a file.", "Wait."), "Wait."), (KeyError(), "log")])
async def test_a_folder_that_fails_holds_up_no_other_and_can_be_tried_again(error: Exception, told: str) -> None:
    restorations = Restorations(home := Home(letters=error))
    running = asyncio.create_task(restorations.run())
    home.go_on.set()
    for key in ("letters", "photos"):
        await restorations.begin(key)
    await home.resumed.wait()
    assert [job.state for job in restorations.jobs.values()] == ["failed", "done"]
    assert told in restorations.jobs["letters"].problem
    home.resumed.clear()
    await restorations.begin("letters")
    await home.resumed.wait()
    assert (restorations.jobs["letters"].state, restorations.jobs["letters"].problem) == ("done", "")
    running.cancel()


@pytest.mark.parametrize("flaws", [{"unread": ("photos/a",)}, {"changing": ("photos/a",)}, {"outdated": True}])
async def test_a_folder_that_is_not_back_exactly_is_resumed_and_not_reported_as_done(flaws) -> None:
    restorations = Restorations(home := Home())
    running = asyncio.create_task(restorations.run())
    home.flaws = flaws
    home.go_on.set()
    await restorations.begin("photos")
    await home.resumed.wait()
    job = restorations.jobs["photos"]
    assert (job.state, job.notes) == ("failed", ("Restored.", "Resumed.")) and "out of date" in job.problem
    running.cancel()


async def test_a_folder_of_a_computer_that_is_not_replaced_is_restored_and_not_resumed() -> None:
    restorations = Restorations(home := Home())
    running = asyncio.create_task(restorations.run())
    home.go_on.set()
    await restorations.begin("music", device="id")
    await restorations.begin("photos")
    await home.resumed.wait()
    assert (restorations.jobs["music"].state, restorations.jobs["music"].notes) == ("done", ("Restored.",))
    running.cancel()


@pytest.mark.parametrize("key", ["music", "/here", ""])
async def test_only_paused_folders_are_brought_back(key: str) -> None:
    with pytest.raises(NotFoundError):
        await Restorations(Home()).begin(key)
