"""Typing the blocks of a walk, on the machines that they name."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from tests.walks.machines import Machine, Terminal, Typed
from tests.walks.outputs import matches
from tests.walks.pages import EACH, Block, Line, walk

_UNTIL_ALIVE: Final = re.compile(r"until (.+) (?:is|are) alive")
_CODES: Final = re.compile(r"exit code (\d+)(?: or (\d+))?")
_KEY: Final = re.compile(r"(\S) ends it")
_EXPORT: Final = re.compile(r"export \w+=")
_NODE: Final = re.compile(r"capsa (?:--home \S+ )?(?:up|mount)\b")
_LOOKS: Final = 100
_TRANSCRIPT: Final = os.environ.get("WALK_TRANSCRIPT")
"""For whoever writes a guide: a file that gets all output, to paste from. Output that differs is then only marked."""


class Walker:
    """Types commands. `up` and `mount` stay in their terminals; all else is typed when the one before has ended."""

    def __init__(self, machines: dict[str, Machine]) -> None:
        self.machines = machines
        self.typed: list[tuple[str, Line, Typed]] = []
        """What was typed and ended, in order: the machine's name, the line, and how it ended."""
        self._nodes: dict[str, list[Terminal]] = {}

    def set_up(self, *names: str) -> None:
        """Type what the tutorial has everybody type on each computer."""
        for block in walk("every computer"):
            assert block.on == EACH
            for name in names:
                for line in block.lines:
                    self.type(name, line)

    def walk(self, blocks: Sequence[Block]) -> None:
        """Type all lines of all blocks, each block in a new terminal."""
        for block in blocks:
            if block.brings is not None:
                self.carry(block.brings[0], block.brings[1], block.on)
            if block.appends is not None:
                with (self.machines[block.on].folder / block.appends).open("a", encoding="utf-8") as file:
                    file.write(block.text)
                continue
            if block.script is not None:
                (self.machines[block.on].folder / block.script).write_text(f"#!/bin/sh\n{block.text}")
                self.type(block.on, Line(by_night(block.script), ""))
                continue
            exports = ""
            for place, line in enumerate(block.lines, 1):
                self.type(block.on, line, exports)
                if _EXPORT.match(line.command):
                    exports += f"{line.command}; "
                assert not _NODE.match(line.command) or place == len(block.lines), (
                    f"after {line.command!r} nothing is read"
                )

    def carry(self, file: str, source: str, target: str) -> None:
        """What people send each other, or print and type again."""
        content = (self.machines[source].folder / file).read_bytes()
        (self.machines[target].folder / file).write_bytes(content)

    def type(self, on: str, line: Line, exports: str = "") -> None:
        """Type one line; an `AssertionError` unless it ends as its comment says, and with 0 where that says nothing.

        It must print the output that the page shows. If its comment says "repeat", it is typed again until it does.
        `exports` is what the same terminal was told before.
        """
        if _NODE.match(line.command):
            node = Terminal(self.machines[on], exports + line.command)
            self._nodes.setdefault(on, []).append(node)
            node.expect("To unmount, press" if " mount " in line.command else " is up: ")
            if line.output and not _TRANSCRIPT:
                node.expect_output(line.output)
            _record(on, line, node)
            return
        said = _CODES.search(line.comment)
        codes = {int(code) for code in said.groups() if code} if said else {0}
        key = _KEY.search(line.comment)
        for look in range(_LOOKS):
            typed = self.run(on, exports + line.command, key[1] if key else "")
            as_shown = line.output is None or matches(line.output, typed.screen)
            if not as_shown and "repeat" in line.comment and look < _LOOKS - 1:
                continue
            assert typed.code in codes, f"{on}$ {line.command}\nended with {typed.code}, not {codes}:\n{typed.shown}"
            if _all_alive(line.comment, typed.shown):
                _record(on, line, typed, differs=not as_shown)
                assert as_shown or _TRANSCRIPT, f"{on}$ {line.command}\nprinted:\n{typed.screen}\nnot:\n{line.output}"
                self.typed.append((on, line, typed))
                return
        raise AssertionError(f"{on}$ {line.command}\nnever showed what it should {line.comment}:\n{typed.shown}")

    def run(self, on: str, command: str, key: str = "") -> Typed:
        """Type a command, and a key once it shows something if that is what ends it; whatever its exit code is."""
        terminal = Terminal(self.machines[on], command)
        try:
            if key:
                terminal.expect("alive")
                terminal.press(key.encode())
            return terminal.end()
        finally:
            terminal.close()

    def interrupt(self, on: str) -> list[Typed]:
        """Ctrl-C in each terminal of a machine where a node runs; how they ended."""
        nodes = self._nodes.pop(on, [])
        for node in nodes:
            node.press(b"\x03")
        ended = [node.end() for node in nodes]
        for node in nodes:
            node.close()
        return ended

    def lose(self, on: str) -> None:
        """The machine is gone at once, with all that ran on it."""
        for node in self._nodes.pop(on, []):
            node.close()

    def close(self) -> None:
        """Nothing runs any more."""
        for on in list(self._nodes):
            self.lose(on)


def by_night(script: str) -> str:
    """The line that runs a script as a machine does by itself: without a terminal, what it says kept in `said.txt`."""
    return f"sh {script} < /dev/null > said.txt 2>&1"


@contextmanager
def walking(machines: dict[str, Machine]) -> Iterator[Walker]:
    """A walker, and nothing left of what it started."""
    walker = Walker(machines)
    try:
        yield walker
    finally:
        walker.close()


def _record(on: str, line: Line, ran: Terminal | Typed, *, differs: bool = False) -> None:
    if _TRANSCRIPT:
        with Path(_TRANSCRIPT).open("a", encoding="utf-8") as file:
            file.write(f"[{on}{', DIFFERS' if differs else ''}]\n$ {line.command}\n{ran.screen}")


def _all_alive(comment: str, shown: str) -> bool:
    """Whether `peers` shows whom it should, if the comment names somebody."""
    match = _UNTIL_ALIVE.search(comment)
    names = re.split(r", | and ", match[1]) if match else []
    return all(re.search(rf"^{re.escape(name)} +alive", shown, re.MULTILINE) for name in names)
