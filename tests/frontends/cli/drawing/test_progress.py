from __future__ import annotations

import asyncio
import io
import sys
from itertools import count
from types import SimpleNamespace

import pytest

from capsa.api.home.node_status import NodeTransfers
from capsa.frontends.cli.drawing import progress as drawing
from capsa.frontends.cli.drawing.progress import Progress
from capsa.frontends.cli.output import Screen
from tests.frontends.cli.screens import ScreenModel


class _Terminal(io.StringIO):
    encoding = "utf-8"

    def isatty(self) -> bool:
        return True


def test_between_lines_that_are_told_the_picture_comes_back_sooner_than_it_is_redrawn(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(sys, "stderr", stderr := _Terminal())
    monkeypatch.setenv("TERM", "xterm")
    now = 0.0
    with Progress(Screen(), "get", None, lambda: now) as progress:

        def drawn_at(moment: float) -> bool:
            nonlocal now
            now, before = moment, stderr.tell()
            progress(1)
            return stderr.tell() > before

        assert [drawn_at(moment) for moment in (0.05, 0.1, 0.15)] == [False, True, False]
        progress.clear()
        assert [drawn_at(moment) for moment in (0.16, 0.175)] == [False, True]


@pytest.mark.parametrize(
    ("terminal", "quiet", "kind", "drawn"),
    [
        (True, False, "xterm", True),
        (True, True, "xterm", False),
        (True, False, "dumb", False),
        (False, False, "xterm", False),
    ],
)
def test_progress_is_drawn_on_a_terminal_alone(
    monkeypatch: pytest.MonkeyPatch, kind: str, *, terminal: bool, quiet: bool, drawn: bool
) -> None:
    stderr = _Terminal() if terminal else io.StringIO()
    monkeypatch.setattr(sys, "stderr", stderr)
    monkeypatch.setenv("TERM", kind)
    ticks = count()
    with Progress(Screen(quiet=quiet), "put", 100, lambda: float(next(ticks))) as progress:
        progress.begin("a\nfile")
        progress(40)
        screen = ScreenModel()
        screen.write(stderr.getvalue())
        assert ("40 %" in "".join(screen.shown)) is drawn
        assert ("put  a\\x0afile" in screen.shown) is drawn
    screen = ScreenModel()
    screen.write(stderr.getvalue())
    assert (bool(stderr.getvalue()), screen.shown) == (drawn, [])


def test_a_warning_is_not_drawn_over(monkeypatch):
    monkeypatch.setattr(sys, "stderr", stderr := _Terminal())
    monkeypatch.setenv("TERM", "xterm")
    screen, ticks, shown = Screen(), count(), ScreenModel()
    with Progress(screen, "put", 100, lambda: float(next(ticks))) as progress:
        progress(40)
        screen.warn("Take care.")
        progress(40)
    shown.write(stderr.getvalue())
    assert [line for line in shown.shown if line] == ["Take care."]


@pytest.mark.full
@pytest.mark.parametrize("nodes", [1, 2])
async def test_remote_copies_are_counted_only_if_there_is_another_node(monkeypatch, nodes):
    monkeypatch.setattr(sys, "stderr", stderr := _Terminal())
    monkeypatch.setenv("TERM", "xterm")
    home, polls, has_drawn = bytes(32), count(), asyncio.Event()

    async def ask_transfers(link):
        if (poll := next(polls)) == 2:
            has_drawn.set()
        others = dict.fromkeys(NodeTransfers.__struct_fields__[3:], 0)
        return [NodeTransfers(home, copies=poll, copies_size=poll * 1000, **others)]

    async def ask_peers(link):
        return []

    monkeypatch.setattr(drawing, "ask_transfers", ask_transfers)
    monkeypatch.setattr(drawing, "ask_peers", ask_peers)
    connection = SimpleNamespace(
        link=SimpleNamespace(on_lost=None), home=SimpleNamespace(node=home), facts=SimpleNamespace(members=nodes)
    )
    with Progress(Screen(), "put", 100, count().__next__) as progress:
        async with progress.watching(connection, wanted=4):
            await has_drawn.wait()
    assert ("of 3 remote copies" in stderr.getvalue()) == (nodes > 1)
