"""Make the pipelines in a command fail if any stage does, also those that the command passes to another shell.

A shell reports only the status of a pipeline's last stage, so `dump | gzip` succeeds when the dump fails. The option
`pipefail` changes that, but a shell does not inherit it, and the `sh` of Debian 12 does not have it.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import pairwise
from typing import Final

_TOKEN: Final = re.compile(r"""(?:'[^']*'|"(?:\\.|[^"\\])*+"|\\.|[^\s;&|()'"\\])++|[;&|()\n]""", re.DOTALL)
"""A word of a shell command with its quotation marks, or a character that ends a simple command."""
_PREFIX: Final = re.compile(r"(?:.*/)?(?:env|exec|nice|ionice|nohup|time|timeout)|\w+=.*|-.*|[\d.]+[smhd]?", re.DOTALL)
"""Matches wrappers such as `env` and `nice`, and their arguments, which run a program locally as the same user."""
_SCRIPT_OPTION: Final = re.compile(r"-[a-zA-Z]*c[a-zA-Z]*")
"""A group of shell options that includes `-c`, such as `-ec`. It makes the first operand a script."""
_OPTION_WITH_VALUE: Final = re.compile(r"[-+][a-zA-Z]*[oO]|--rcfile|--init-file")
"""The options of a shell that take the next word as their value, as in `-o errexit`."""
_PLAIN_SHELLS: Final = ("sh", "dash", "ash")
"""The shells that may lack `pipefail`. Their scripts are run by bash."""
_FULL_SHELLS: Final = ("bash", "zsh", "ksh", "mksh")
"""The shells that have `pipefail`."""
_SCRIPT_RUNNERS: Final = (*_PLAIN_SHELLS, *_FULL_SHELLS, "fish", "csh", "tcsh", "ssh", "su", "runuser", "flock")
"""The programs that take a script for a shell as an argument."""


def in_shell(command: str) -> list[str]:
    """Return the program and arguments that run a shell command, with `pipefail` wherever it can be set."""
    if not _has_pipe(command):
        return ["/bin/sh", "-c", command]
    return [shutil.which("bash") or "/bin/sh", "-o", "pipefail", "-c", _with_inner_pipefail(command)]


def with_pipefail(words: Sequence[str]) -> list[str]:
    """Return a program and its arguments; if the program is a shell that gets a pipeline, with `pipefail`."""
    replaced = _find_replacements(words)
    return [new for place, word in enumerate(words) for new in replaced.get(place, [word])]


def hides_pipeline(command: str) -> bool:
    """Whether a command passes a pipeline to a shell in which `in_shell` cannot set `pipefail`, such as by ssh."""
    return passes_unchecked_pipeline(_with_inner_pipefail(command))


def passes_unchecked_pipeline(command: str) -> bool:
    """Whether a command, as it is written, passes a pipeline to a shell without `pipefail`."""
    for tokens in _simple_commands(command):
        words = [_unquoted(token[0]) for token in tokens]
        runner = next((place for place, word in enumerate(words) if _name_of(word) in _SCRIPT_RUNNERS), len(words))
        scripts, is_strict = filter(_has_pipe, words[runner + 1 :]), any("pipefail" in word for word in words)
        if any(not is_strict or passes_unchecked_pipeline(script) for script in scripts):
            return True
    return False


def _with_inner_pipefail(command: str) -> str:
    """Turn on `pipefail` for each nested shell that a command passes a pipeline to, and leave all else as written."""
    for tokens in reversed([*_simple_commands(command)]):
        replaced = _find_replacements([_unquoted(token[0]) for token in tokens])
        for place in sorted(replaced, reverse=True):
            start, end = tokens[place].span()
            command = command[:start] + shlex.join(replaced[place]) + command[end:]
    return command


def _simple_commands(command: str) -> Iterator[list[re.Match[str]]]:
    """Yield the words of each simple command, up to a here-document, whose lines are data."""
    words: list[re.Match[str]] = []
    for token in _TOKEN.finditer(command):
        if token[0].startswith("<<"):
            break
        if token[0] in ";&|()\n":
            yield words
            words = []
        else:
            words.append(token)
    yield words


def _find_replacements(words: Sequence[str]) -> dict[int, list[str]]:
    """Return the edits that turn on `pipefail` in a command such as `sh -c PIPELINE`; none for other commands.

    The result maps the index of a word to the words that replace it.
    """
    shell = next((place for place, word in enumerate(words) if not _PREFIX.fullmatch(word)), None)
    if shell is None or _name_of(words[shell]) not in (*_PLAIN_SHELLS, *_FULL_SHELLS):
        return {}
    option = next((place for place in range(shell, len(words)) if _SCRIPT_OPTION.fullmatch(words[place])), None)
    if option is None or not any(map(_has_pipe, words[option:])):
        return {}
    for before, word in pairwise(words[shell:option]):
        if not (word.startswith(("-", "+")) or _OPTION_WITH_VALUE.fullmatch(before)):
            return {}  # The word names a script file, and the later options are that script's own.
    replaced = {option: ["-o", "pipefail", words[option]]}
    is_plain = _name_of(os.path.realpath(shutil.which(words[shell]) or words[shell])) in _PLAIN_SHELLS
    if is_plain and (bash := shutil.which("bash")):
        # With `xpg_echo`, bash's `echo` expands backslashes like that of the shell which it replaces.
        replaced[shell] = [bash, "-O", "xpg_echo"]
    return replaced


def _has_pipe(script: str) -> bool:
    return "|" in script.replace("||", "")


def _name_of(program: str) -> str:
    return program.rpartition("/")[2]


def _unquoted(word: str) -> str:
    with suppress(ValueError):
        return "".join(shlex.split(word))
    return word
