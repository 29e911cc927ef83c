"""Generation of the completion script for fish.

Any stored path is safe, because fish does not evaluate the output of a command substitution, and quotes the completions
that it inserts.
"""

from __future__ import annotations

from typing import Final

from capsa.frontends.cli.commands import SUMMARIES
from capsa.frontends.cli.manual.syntax import (
    Argument,
    CompletionKind,
    arguments_of,
    common_options,
    completion_kind,
    words_of,
)

_HEAD: Final = r"""# Completion of capsa for fish, made by 'capsa completion fish'.

# Prints the command that was typed, or with --home the data directory. The value of --home is not a command.
function __capsa_typed
    set -l tokens (commandline -opc)
    set -l home
    set -l command
    set -e tokens[1]
    while set -q tokens[1]
        switch $tokens[1]
            case --home
                set -e tokens[1]
                set home $tokens[1]
            case '--home=*'
                set home (string replace -- --home= '' $tokens[1])
            case '-*'
            case '*'
                set -q command[1]; or set command $tokens[1]
        end
        set -e tokens[1]
    end
    if test "$argv[1]" = home
        string replace -r -- '^~/' "$HOME/" $home
    else
        echo -- $command
    end
end

function __capsa_is
    set -l command (__capsa_typed)
    test "$command" = "$argv[1]"
end

# Offers the stored keys that begin with what is typed, while a node runs and the keys are open.
function __capsa_keys
    set -l typed (commandline -ct | string replace -r -- '^--[a-z-]+=' '')
    set -l plain
    for end in '' '"' "'"
        set plain (string unescape -- "$typed$end" 2>/dev/null); and break
    end
    set -l home (__capsa_typed home)
    set -q home[1]; and set home --home $home
    capsa $home completion fish --keys="$plain" </dev/null 2>/dev/null
end

complete -c capsa -f
"""


def script() -> str:
    """Return the completion script for fish."""
    lines = [_line("", option) for option in common_options() if option.flags]
    for name, summary in SUMMARIES.items():
        lines.append(f"complete -c capsa -n '__capsa_is \"\"' -a {name} -d {_quote(summary)}")
    shared = {option.flags for option in common_options()}
    for name in SUMMARIES:
        lines += [_line(name, argument) for argument in arguments_of(name) if argument.flags not in shared]
    return _HEAD + "\n".join(line for line in lines if line) + "\n"


def _line(name: str, argument: Argument) -> str:
    kind = completion_kind(argument)
    words = ["complete", "-c", "capsa"]
    if name:
        first = f"; and not __fish_seen_subcommand_from {' '.join(argument.choices)}"
        words += ["-n", f"'__capsa_is {name}{first if argument.choices and not argument.flags else ''}'"]
    for flag in argument.flags:
        words += ["-l", flag[2:]] if flag.startswith("--") else ["-s", flag[1:]]
    if argument.flags:
        words += ["-d", _quote(argument.explanation)]
        if argument.value and argument.needed:
            words.append("-r" if kind is CompletionKind.FILES else "-x")
    offered = {
        CompletionKind.WORDS: ["-a", _quote(" ".join(words_of(argument)))],
        CompletionKind.FILES: ["-F"],
        CompletionKind.FOLDERS: ["-a", "'(__fish_complete_directories (commandline -ct))'"],
        CompletionKind.STORED_PATHS: ["-a", "'(__capsa_keys)'"],
        CompletionKind.NOTHING: [],
    }[kind]
    if not argument.flags and not offered:
        return ""
    return " ".join([*words, *(offered if argument.value else [])])


def _quote(text: str) -> str:
    return "'" + text.replace("\\", "\\\\").replace("'", "\\'") + "'"
