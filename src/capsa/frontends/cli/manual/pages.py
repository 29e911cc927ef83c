"""The man pages: their sections and contents, in the subset of man(7) that both groff and mandoc read."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from capsa import __version__
from capsa.frontends.cli.commands import PURPOSES, SUMMARIES
from capsa.frontends.cli.exits import MEANINGS
from capsa.frontends.cli.loader import load
from capsa.frontends.cli.manual.help_text import paragraphs
from capsa.frontends.cli.manual.syntax import Argument, arguments_of, common_options

ENVIRONMENT: Final = (
    ("CAPSA_HOME", "The data directory to use if --home is not given."),
    ("CAPSA_PASSPHRASE", "The passphrase of the owner's keys. An empty value means that they have no passphrase."),
    ("CAPSA_LOG", "The node's log level: debug, info, warning or error."),
    ("CAPSA_DEBUG", "If set, a command prints the errors that it suppresses, and a traceback if it fails."),
    ("HTTPS_PROXY", "The proxy for wss:// and https:// addresses; NO_PROXY names hosts that need none."),
    ("NO_COLOR", "If set, output is not coloured."),
)
FILES: Final = (
    ("home.json", "The network, owner and node that the data directory belongs to."),
    ("keys/", "The owner's keys, encrypted with the passphrase; the device's key; the network's secret."),
    ("capsa.toml", "The saved options of 'capsa up'. You may edit this file while the node is stopped."),
    ("store/segments/", "The encrypted blocks of your files and of other members' files."),
    ("state.db", "The node's state that cannot be rebuilt from the blocks."),
    ("control.sock", "The socket through which commands talk to the running node."),
    (".capsaignore", "In a folder that you store: the files to exclude, one pattern per line as in .gitignore."),
)
_DESCRIPTION: Final = (
    "capsa is a distributed, content-addressed file store. It keeps deduplicated copies of your files on the computers "
    "of people you trust, on disks and in S3 buckets. Files are encrypted end to end, so no other member can read "
    "them.",
    "Begin with 'capsa init', or with 'capsa join' if a member has invited you, and keep the node running with 'capsa "
    "service install' or 'capsa up'. 'capsa backup' makes an incremental backup of a folder, 'capsa status' shows "
    "whether your backups are healthy, and 'capsa restore' restores files. 'capsa web' opens the web UI.",
    "Errors are printed on stderr, and say what happened and what to do. With --json, stdout contains only JSON: one "
    "document, or one document per line. Sizes are in bytes, and times are in UTC, formatted as in RFC 3339.",
)
_SPECIAL: Final = {
    "\\": r"\(rs",
    "'": r"\(aq",
    "`": r"\(ga",
    "^": r"\(ha",
    "~": r"\(ti",
    '"': r"\(dq",
}
"""The roff escapes for characters that would otherwise be read as markup or typeset differently (groff_char(7))."""
_OPTION: Final = re.compile(r"(?<![\w-])-[\w-]*")
_UNDERLINED: Final = re.compile(r"\b[A-Z][A-Z_|]*\b")


def page_name(name: str | None) -> str:
    """Return the name of a command's man page, such as `capsa-put`, or `capsa` for None."""
    return f"capsa-{name}" if name else "capsa"


def page(name: str | None) -> str:
    """Return the man(7) source of a command's man page, or of the main page for None."""
    sections = _main_page() if name is None else _command(name)
    return document(page_name(name), f"capsa {__version__}", sections)


def _main_page() -> list[str]:
    lines = [
        heading("NAME"),
        escape("capsa - peer-to-peer, end-to-end encrypted backup and file store").replace(" - ", r" \- "),
    ]
    lines += [heading("SYNOPSIS"), rf"{bold('capsa')} [\fIOPTION\fR]... \fICOMMAND\fR [\fIARGUMENT\fR]..."]
    lines += [heading("DESCRIPTION"), *_paragraphs(_DESCRIPTION), heading("COMMANDS")]
    for purpose, commands in PURPOSES.items():
        lines.append(f".SS {escape(purpose.capitalize())}")
        for name, summary in commands.items():
            lines += tagged(f"{bold(page_name(name))}(1)", _sentence(summary))
    lines += [heading("OPTIONS"), *_options(common_options())]
    lines += _exit_status()
    lines += _terms("ENVIRONMENT", ENVIRONMENT)
    lines += [*_terms("FILES", FILES), *paragraph("All of these files except .capsaignore are in the data directory.")]
    return lines


def _command(name: str) -> list[str]:
    arguments = arguments_of(name)
    operands = [argument for argument in arguments if not argument.flags]
    said = paragraphs(name)
    lines = [heading("NAME"), rf"{escape(page_name(name))} \- {escape(SUMMARIES[name])}"]
    lines += [heading("SYNOPSIS"), " ".join([bold("capsa"), bold(name), r"[\fIOPTION\fR]...", *map(_shape, operands)])]
    lines += [heading("DESCRIPTION"), *_paragraphs(said)]
    lines += [heading("OPTIONS"), *_options(arguments)]
    lines += _exit_status()
    lines += [heading("EXAMPLES")]
    for typed, does in load(name).examples:
        lines += tagged(bold(typed), _sentence(does))
    lines += [*_terms("ENVIRONMENT", ENVIRONMENT), heading("SEE ALSO"), f"{bold('capsa')}(1)"]
    return lines


def _shape(operand: Argument) -> str:
    """Format an operand for the synopsis."""
    shape = placeholder(operand.value) if not operand.choices else bold(operand.value)
    shape += "..." if operand.many else ""
    return shape if operand.needed else f"[{shape}]"


def _options(arguments: list[Argument]) -> list[str]:
    lines: list[str] = []
    for argument in arguments:
        value = f" {placeholder(argument.value)}" if argument.value else ""
        tag = ", ".join(map(bold, argument.flags)) + value if argument.flags else placeholder(argument.value)
        again = " It may be given several times." if argument.again else ""
        lines += tagged(tag, f"{_sentence(argument.explanation)}{again}")
    return lines


def _exit_status() -> list[str]:
    lines = [heading("EXIT STATUS")]
    for code, meaning in MEANINGS.items():
        lines += tagged(bold(str(code.value)), _sentence(meaning))
    return lines


def _terms(title: str, terms: tuple[tuple[str, str], ...]) -> list[str]:
    lines = [heading(title)]
    for term, meaning in terms:
        lines += tagged(bold(term), meaning)
    return lines


def _paragraphs(texts: list[str] | tuple[str, ...]) -> list[str]:
    """Format paragraphs as roff. The first needs no paragraph macro, because it follows a heading."""
    return [line(escape(texts[0])), *(each for text in texts[1:] for each in paragraph(text))]


def _sentence(text: str) -> str:
    return f"{text[0].upper()}{text[1:]}."


def escape(text: str) -> str:
    """Escape prose for roff. The hyphens of options become minus signs, so that the options can be copied."""
    return _OPTION.sub(lambda found: found[0].replace("-", r"\-"), _characters(text))


def literal(text: str) -> str:
    """Escape a command or a file name for roff. Every hyphen becomes a minus sign, so that the text can be copied."""
    return _characters(text).replace("-", r"\-")


def bold(text: str) -> str:
    """Set literal text in bold."""
    return rf"\fB{literal(text)}\fR"


def placeholder(text: str) -> str:
    """Escape a text for roff, and set its upper-case placeholders, such as PATH, in italics."""
    return _UNDERLINED.sub(lambda found: rf"\fI{found[0]}\fR", literal(text))


def line(text: str) -> str:
    """Escape a leading `.` or `'`, which roff would read as the start of a request."""
    return rf"\&{text}" if text.startswith((".", "'")) else text


def heading(title: str) -> str:
    """Return the roff macro for a section heading."""
    return f".SH {escape(title)}"


def paragraph(text: str) -> list[str]:
    """Format a paragraph of running text."""
    return [".PP", line(escape(text))]


def tagged(tag: str, text: str) -> list[str]:
    """Return the roff lines for a term and its description (`.TP`). The term must already be formatted."""
    return [".TP", line(tag), line(escape(text))]


def document(title: str, source: str, lines: Iterable[str]) -> str:
    """Return a complete man page of section 1. The page has no date, so that it is reproducible."""
    head = rf'.TH {literal(title.upper())} 1 "" "{literal(source)}" "capsa manual"'
    # Hyphenation and justification are off, because readers copy commands from man pages.
    return "\n".join((head, ".nh", ".ad l", *lines)) + "\n"


def _characters(text: str) -> str:
    return "".join(_SPECIAL.get(c) or (c if c.isascii() else rf"\[u{ord(c):04X}]") for c in text)
