"""The free space of targets."""

from __future__ import annotations

import os
import queue
import threading

from capsa.api.desktop import space
from capsa.core.control.targets import TargetAddress, TargetLine
from capsa.core.targets.layout import FOLDER


def line_at(path):
    return TargetLine("0123456789abcdef", "USB", TargetAddress(os.fsencode(path)), 0, is_present=True)


async def test_an_empty_mount_point_has_no_space(tmp_path, monkeypatch):
    monkeypatch.setattr(space, "_PATIENCE_SECONDS", None)
    meter, line = space.TargetMeter(), line_at(tmp_path)
    (folder := tmp_path / FOLDER / line.id).mkdir(parents=True)
    assert [one.target for one in await meter.measure([line])] == [line.id]
    folder.rmdir()
    assert await meter.measure([line]) == ()


async def test_a_share_that_hangs_is_asked_once_and_holds_up_no_answer(tmp_path, monkeypatch):
    answers, asked = threading.Event(), queue.Queue()

    def hang(path):
        asked.put(threading.current_thread())
        answers.wait()
        raise OSError

    monkeypatch.setattr(space, "available_space", hang)
    monkeypatch.setattr(space, "_PATIENCE_SECONDS", 0)
    meter = space.TargetMeter()
    assert [await meter.measure([line_at(tmp_path)]) for _ in range(3)] == [(), (), ()]
    answers.set()
    asked.get().join()
    assert asked.empty()
