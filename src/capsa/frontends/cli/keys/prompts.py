"""Ask at the terminal: for secrets and pasted invites, which are not shown, and whether something is meant."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable
from contextlib import closing
from typing import Final

from capsa.api.runtime import ThreadWorkers
from capsa.core.members.cards import INVITE_SIZE_MAX
from capsa.core.text.armour import SCHEMES, find_armoured
from capsa.errors import CapsaError, UsageError
from capsa.frontends.cli.inputs import STDIN, read_text
from capsa.frontends.cli.output import Screen, is_terminal, printable
from capsa.frontends.cli.runner import run
from capsa.platform.terminal import open_dialogue
from capsa.runtime import Lane, Workers

ANSWER_SIZE_MAX: Final = 4096
"""Bytes of an answer: what a terminal hands over as one line."""
_LINES_SIZE_MAX: Final = 64 * 1024
"""Bytes of an answer of several lines."""
_PASTE_SECONDS: Final = 0.2
"""The longest break between the lines of one paste."""
_YES: Final = ("y", "yes")
_BACKSPACES: Final = b"\x08\x7f"
_CTRL_D: Final = b"\x04"
_ENDS: Final = (b"\n", _CTRL_D)
_MORE: Final = "This is not complete yet. Paste the rest, or press Enter to give up: "


def somebody_is_there() -> bool:
    """Whether the process was started at a terminal, and can ask there, wherever its output goes."""
    if not (is_terminal(sys.stdin) or is_terminal(sys.stderr)):
        return False
    try:
        open_dialogue().close()
    except OSError:
        return False
    return True


def is_interactive(screen: Screen) -> bool:
    """Whether a command may ask questions that it could do without: nothing is redirected, quiet or in JSON."""
    is_for_script = screen.json or screen.quiet or not (is_terminal(sys.stdin) and is_terminal(sys.stdout))
    return not is_for_script and somebody_is_there()


async def ask_hidden(prompt: str, workers: Workers, *, default: str = "") -> str:
    """Ask at the terminal, without showing the answer. Enter alone gives the `default`, the end of the input nothing.

    Cancellation ends the question and leaves the terminal as it was; close `workers` after that.
    Raises `UsageError` if there is no terminal, or what was typed is not UTF-8.
    """
    return await _ask(_Question(prompt, hidden=True, instead="Give --passphrase-file.", default=default), workers)


def ask_hidden_lines(prompt: str, missing: Callable[[str], str]) -> str:
    """Ask as `ask_hidden`, but before the event loop runs, for an answer of several lines, typed or pasted.

    After each paste `missing` is given all that came so far, and returns what to ask for next, nothing once it is
    enough. An empty line and the end of the input end the question, too.
    """
    return run(_ask_alone(_Question(prompt, hidden=True, instead="Give --phrase-file.", missing=missing)))


def ask_words(prompt: str) -> str:
    """Ask for the recovery words, as `ask_hidden_lines` does."""
    from capsa.api.home.recovery_phrase import wordlist  # here, since every command loads this module
    from capsa.core.keystore.recovery_phrase import PHRASE_WORDS

    words = wordlist()

    def missing(typed: str) -> str:
        count = words.count(typed)
        if count >= PHRASE_WORDS or any(words.find(typed)):
            return ""
        return f"{count} of {PHRASE_WORDS} words so far. Type the others, or press Enter to give up: "

    return ask_hidden_lines(prompt, missing)


def read_or_paste(source: str, what: str) -> str:
    """Read as `read_text` does; where stdin is a terminal, ask for `what` there, as `ask_hidden_lines` does.

    Lines may have any length, though a terminal cuts them off otherwise. What was typed before counts, too.
    """
    if source != STDIN or not is_terminal(sys.stdin) or not somebody_is_there():
        return read_text(source)
    prompt = f"Paste {what} (it is not shown), and press Enter: "
    return run(_ask_alone(_Question(prompt, hidden=True, instead="Give it in a file.", missing=_missing, edited=False)))


async def ask_shown(prompt: str, workers: Workers, *, instead: str, default: str = "") -> str:
    """Ask as `ask_hidden` does, but show the answer; without a terminal, the `UsageError` has the hint `instead`.

    Enter alone gives the `default`. The end of the input, as by Ctrl-D, always gives an empty answer.
    """
    return (await _ask(_Question(prompt, hidden=False, instead=instead, default=default), workers)).strip()


async def ask_whether(prompt: str, workers: Workers, *, instead: str, default: bool = False) -> bool:
    """Ask a yes-or-no question at the terminal. Enter alone gives the `default`, and the end of the input means no.

    Cancellation is as in `ask_hidden`. Raises `UsageError`, with the hint `instead`, if there is no terminal.
    """
    return (await ask_shown(prompt, workers, instead=instead, default="y" if default else "n")).lower() in _YES


async def confirm(question: str, workers: Workers, *, unasked: CapsaError, declined: CapsaError) -> None:
    """Ask what `--yes` would skip; raise `unasked` without a terminal, `declined` unless the answer is yes."""
    if not somebody_is_there():
        raise unasked
    if not await ask_whether(f"{question} [y/N] ", workers, instead="Give --yes."):
        raise declined


async def _ask_alone(question: _Question) -> str:
    with closing(ThreadWorkers()) as workers:
        return await _ask(question, workers)


async def _ask(question: _Question, workers: Workers) -> str:
    try:
        return await workers.run(Lane.READ, question.ask)
    except asyncio.CancelledError:
        question.call_off()
        raise


class _Question:
    """One question. `ask` waits on a thread; `call_off`, on another, ends that.

    With `missing` the answer may have several lines; unless they are `edited`, the keys that do so have no meaning.
    """

    def __init__(
        self,
        prompt: str,
        *,
        hidden: bool,
        instead: str,
        missing: Callable[[str], str] | None = None,
        edited: bool = True,
        default: str = "",
    ) -> None:
        try:
            self._terminal = open_dialogue()
        except OSError:
            raise UsageError("There is no terminal for a question.", instead) from None
        self._prompt = prompt
        self._hidden = hidden
        self._instead = instead
        self._missing = missing
        self._edited = edited
        self._default = default

    def ask(self) -> str:
        try:
            with closing(self._terminal), self._terminal.asking(hidden=self._hidden, edited=self._edited):
                return self._read() if self._missing is None else self._read_lines()
        except OSError:
            raise UsageError("The terminal was closed before the answer.", self._instead) from None

    def _read(self) -> str:
        """Read one line, without its end."""
        self._terminal.write(printable(self._prompt).encode())
        line = self._terminal.read(ANSWER_SIZE_MAX)
        if self._hidden or not line.endswith(b"\n"):
            self._terminal.write(b"\n")
        if line == b"\n":
            return self._default
        try:
            return line.removesuffix(b"\n").decode()
        except UnicodeDecodeError:
            raise UsageError("The typed text is not UTF-8.", "Set the terminal to UTF-8.") from None

    def _read_lines(self) -> str:
        """Read lines until nothing is missing, or no more come. Only their ASCII text matters."""
        assert self._missing is not None
        answer, prompt = "", self._prompt
        while prompt:
            self._terminal.write(printable(prompt).encode())
            came = more = self._terminal.read(ANSWER_SIZE_MAX)
            while more and (self._terminal.is_ready(_PASTE_SECONDS) or not more.endswith(_ENDS)):
                more = self._terminal.read(ANSWER_SIZE_MAX)
                came = (came + more)[:_LINES_SIZE_MAX]
            self._terminal.write(b"\n")
            typed = came if self._edited else _edited(came)
            answer = (answer + typed.decode(errors="replace"))[:_LINES_SIZE_MAX]
            prompt = self._missing(answer) if came.strip() and _CTRL_D not in came else ""
        return answer

    def call_off(self) -> None:
        self._terminal.wake()


def _edited(typed: bytes) -> bytes:
    """Apply the backspaces in what was typed, where the terminal does not do it."""
    left = bytearray()
    for byte in typed:
        if byte not in _BACKSPACES:
            left.append(byte)
        elif left:
            left.pop()
    return bytes(left)


def _missing(text: str) -> str:
    return "" if any(_holds(scheme, text) for scheme in SCHEMES) else _MORE


def _holds(scheme: str, text: str) -> bool:
    try:
        return bool(find_armoured(scheme, text, size_max=INVITE_SIZE_MAX))
    except UsageError:
        return False
