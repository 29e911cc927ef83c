"""The command line (docs/reference/command-line.md).

`main` reads what was typed, runs one command, and turns whatever happens into an exit code.
"""

from __future__ import annotations

import os
import sys
from argparse import Namespace
from collections.abc import Coroutine, Sequence

from capsa.frontends.cli.exits import Exit, as_capsa_error, exit_of
from capsa.frontends.cli.homes import home_to_suggest
from capsa.frontends.cli.inputs import check_stdin, read_local_paths_as_stored, read_stored_paths_as_utf8
from capsa.frontends.cli.loader import load
from capsa.frontends.cli.options import VersionAsked
from capsa.frontends.cli.output import OutputClosedError, Screen, conceal, escape_unknown_characters
from capsa.frontends.cli.parser import NoCommandError, parse
from capsa.platform.terminal import discard_output, prepare_streams
from capsa.shell import expand_tildes, quoting_hint


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command; return its exit code."""
    prepare_streams()
    escape_unknown_characters()
    words = expand_tildes(sys.argv[1:] if argv is None else argv, os.path.expanduser)
    screen = Screen(json="--json" in words)
    try:
        code = _run(words, screen)
        screen.flush()
    except OutputClosedError, BrokenPipeError:
        discard_output(sys.stdout)
        return Exit.FAILED
    except (Exception, KeyboardInterrupt) as error:  # noqa: BLE001 - the user gets a message, not a traceback
        return _failed(error, screen, quoting_hint(words))
    return code


def _run(words: Sequence[str], screen: Screen) -> int:
    try:
        options = parse(words)
    except VersionAsked:
        _show_version(screen)
        return Exit.DONE
    except NoCommandError:
        if screen.json:
            raise
        # Imported lazily, because most runs show no help.
        from capsa.frontends.cli.manual.help_text import introduction

        screen.note(introduction())
        return Exit.USAGE
    except SystemExit as ended:
        # argparse raises `SystemExit` after it has printed the help.
        return Exit.DONE if ended.code in (0, None) else Exit.USAGE
    screen.json, screen.quiet = options.json, options.quiet
    screen.home = home_to_suggest(options)
    if not os.environ.get("CAPSA_DEBUG"):
        return _run_command(options, screen)
    # Imported lazily, because help and completion need no logging.
    from capsa.suppression import printing_suppressed

    with printing_suppressed():
        return _run_command(options, screen)


def _run_command(options: Namespace, screen: Screen) -> int:
    check_stdin(options)
    read_stored_paths_as_utf8(options)
    read_local_paths_as_stored(options)
    code = load(options.command).main(options, screen)
    if isinstance(code, Coroutine):
        # Imported lazily, because help needs no event loop.
        from capsa.api.home.connection import report_outage
        from capsa.frontends.cli.gaps import run_reporting_gaps
        from capsa.frontends.cli.runner import run

        report_outage.set(screen.note)
        code = run(run_reporting_gaps(code, options, screen))
    return code or Exit.DONE


def _show_version(screen: Screen) -> None:
    # Imported lazily, because only --version needs it.
    from capsa.api.home.builds import this_build

    build = this_build()
    screen.result(f"capsa {build.version}")
    # The origin goes to stderr, because scripts compare the whole line on stdout.
    if not screen.json:
        screen.note(build.origin)
    screen.document(
        {
            "version": build.version,
            "commit": build.commit or None,
            "changed": build.changed if build.commit else None,
            "source": build.source or None,
        }
    )


def _failed(error: BaseException, screen: Screen, hint: str) -> int:
    if os.environ.get("CAPSA_DEBUG"):
        import traceback

        print(conceal("".join(traceback.format_exception(error))), end="", file=sys.stderr)
    explained = as_capsa_error(error)
    try:
        screen.fail(explained)
        if hint and not screen.json:
            screen.note(hint)
    except OutputClosedError, OSError:
        discard_output(sys.stdout)
    return exit_of(explained)
