"""Terminal prompts: hidden input for secrets and pasted invites, and yes-or-no confirmations."""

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
"""The maximum size in bytes of a one-line answer, which is the size of a terminal's line buffer."""
_LINES_SIZE_MAX: Final = 64 * 1024
"""The maximum size in bytes of an answer that has several lines."""
_PASTE_SECONDS: Final = 0.2
"""The longest pause between two input lines that still count as one paste."""
_YES: Final = ("y", "yes")
_BACKSPACES: Final = b"\x08\x7f"
_CTRL_D: Final = b"\x04"
_ENDS: Final = (b"\n", _CTRL_D)
_MORE: Final = "This is not complete yet. Paste the rest, or press Enter to give up: "


def can_prompt() -> bool:
    """Whether the process has a terminal at which it can prompt the user, even if stdout is redirected."""
    if not (is_terminal(sys.stdin) or is_terminal(sys.stderr)):
        return False
    try:
        open_dialogue().close()
    except OSError:
        return False
    return True


def is_interactive(screen: Screen) -> bool:
    """Whether optional prompts are allowed: stdin and stdout are terminals, and `--json` and `--quiet` are off."""
    is_for_script = screen.json or screen.quiet or not (is_terminal(sys.stdin) and is_terminal(sys.stdout))
    return not is_for_script and can_prompt()


async def ask_hidden(prompt: str, workers: Workers, *, default: str = "") -> str:
    """Prompt for a line without echo. An empty line returns the default, and the end of the input an empty string.

    Cancellation ends the question and leaves the terminal as it was; close `workers` after that.
    Raises `UsageError` if there is no terminal, or what was typed is not UTF-8.
    """
    return await _ask(_Question(prompt, hidden=True, instead="Give --passphrase-file.", default=default), workers)


def ask_hidden_lines(prompt: str, missing: Callable[[str], str]) -> str:
    """Prompt without echo for an answer that may have several lines. Call this before the event loop starts.

    After each typed line or paste, `missing` is called with all input so far. It returns the next prompt, or an empty
    string if the answer is complete. An empty line or the end of the input also ends the answer.
    """
    return run(_ask_with_own_workers(_Question(prompt, hidden=True, instead="Give --phrase-file.", missing=missing)))


def ask_words(prompt: str) -> str:
    """Prompt without echo for the recovery words, on one or more lines. Call this before the event loop starts."""
    # Imported lazily, because every command loads this module.
    from capsa.api.home.recovery_phrase import wordlist
    from capsa.core.keystore.recovery_phrase import PHRASE_WORDS

    words = wordlist()

    def missing(typed: str) -> str:
        count = words.count(typed)
        if count >= PHRASE_WORDS or any(words.find(typed)):
            return ""
        return f"{count} of {PHRASE_WORDS} words so far. Type the others, or press Enter to give up: "

    return ask_hidden_lines(prompt, missing)


def read_or_paste(source: str, what: str) -> str:
    """Read a cap, card or invite from a file, or from stdin for `-`. At a terminal, prompt for it without echo.

    `what` names the input in the prompt. The terminal's limit on the length of a line does not apply, and input that
    was typed before the prompt is included.
    """
    if source != STDIN or not is_terminal(sys.stdin) or not can_prompt():
        return read_text(source)
    prompt = f"Paste {what} (it is not shown), and press Enter: "
    return run(
        _ask_with_own_workers(
            _Question(prompt, hidden=True, instead="Give it in a file.", missing=_missing, edited=False)
        )
    )


async def ask_shown(prompt: str, workers: Workers, *, instead: str, default: str = "") -> str:
    """Prompt for a line with echo, and return it without surrounding spaces.

    An empty line returns the default, and the end of the input (Ctrl-D) an empty string. Without a terminal, this
    raises `UsageError`, whose hint is `instead`. Cancellation works as in `ask_hidden`.
    """
    return (await _ask(_Question(prompt, hidden=False, instead=instead, default=default), workers)).strip()


async def ask_whether(prompt: str, workers: Workers, *, instead: str, default: bool = False) -> bool:
    """Ask a yes-or-no question at the terminal. Enter alone gives the `default`, and the end of the input means no.

    Cancellation is as in `ask_hidden`. Raises `UsageError`, with the hint `instead`, if there is no terminal.
    """
    return (await ask_shown(prompt, workers, instead=instead, default="y" if default else "n")).lower() in _YES


async def confirm(question: str, workers: Workers, *, unasked: CapsaError, declined: CapsaError) -> None:
    """Ask for confirmation, and return only if the user answers yes.

    `unasked` is the error to raise if there is no terminal, and `declined` is the error for any other answer.
    """
    if not can_prompt():
        raise unasked
    if not await ask_whether(f"{question} [y/N] ", workers, instead="Give --yes."):
        raise declined


async def _ask_with_own_workers(question: _Question) -> str:
    with closing(ThreadWorkers()) as workers:
        return await _ask(question, workers)


async def _ask(question: _Question, workers: Workers) -> str:
    try:
        return await workers.run(Lane.READ, question.ask)
    except asyncio.CancelledError:
        question.cancel()
        raise


class _Question:
    """A terminal prompt that blocks one thread in `ask`, and that another thread can cancel with `cancel`.

    If the callback `missing` is given, the answer may have several lines. `edited` says whether the terminal's own line
    editing stays on.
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
        """Show the prompt, and return one line of input without its line break."""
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
        """Read lines until the answer is complete or the user gives up. Invalid UTF-8 is replaced, not rejected."""
        assert self._missing is not None
        answer, prompt = "", self._prompt
        while prompt:
            self._terminal.write(printable(prompt).encode())
            came = more = self._terminal.read(ANSWER_SIZE_MAX)
            while more and (self._terminal.is_ready(_PASTE_SECONDS) or not more.endswith(_ENDS)):
                more = self._terminal.read(ANSWER_SIZE_MAX)
                came = (came + more)[:_LINES_SIZE_MAX]
            self._terminal.write(b"\n")
            typed = came if self._edited else _apply_backspaces(came)
            answer = (answer + typed.decode(errors="replace"))[:_LINES_SIZE_MAX]
            prompt = self._missing(answer) if came.strip() and _CTRL_D not in came else ""
        return answer

    def cancel(self) -> None:
        self._terminal.wake()


def _apply_backspaces(typed: bytes) -> bytes:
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
