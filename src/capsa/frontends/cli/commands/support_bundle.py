"""`capsa support-bundle`: write an archive of diagnostic information that contains no secrets.

The bundle is a ZIP file. A service's log may contain the output of commands that you have configured. Such lines lose
every word of those commands, and all numbers of four or more digits.

JSON: `path, files[{name, size}], left_out` (the names of the parts that were left out)
"""

from __future__ import annotations

import io
import time
import zipfile
from argparse import ArgumentParser, Namespace
from pathlib import Path
from typing import Final

from capsa.api.home.folder import DataDirectory
from capsa.api.home.new_files import check_new, write_new_file
from capsa.core.text.quantities import show_size
from capsa.core.text.times import rfc3339
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.options import expanded
from capsa.frontends.cli.output import Screen
from capsa.frontends.cli.support.contents import gather
from capsa.frontends.cli.support.secrets import has_secret, secrets_of

EXPLANATION: Final = (
    "The bundle contains version numbers, settings, the node's health status, the findings of 'capsa doctor', and the "
    "end of the log file. Names of people, computers and places are replaced with placeholders. The bundle contains "
    "no keys, recovery words, caps or file names."
)
EXAMPLES: Final = (
    ("capsa support-bundle", "write capsa-support-DATE.zip into this folder"),
    ("capsa support-bundle -o /tmp/capsa.zip", "write the bundle to another file"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "-o", "--output", type=expanded, metavar="FILE", help="the file to write, which must not exist yet"
    )


async def main(options: Namespace, screen: Screen) -> None:
    """Collect diagnostic files, write those that contain no secret into a ZIP archive, and list them."""
    root = home_root(options)
    path = _new_file(options.output)
    secrets = secrets_of(DataDirectory.open(root))
    files = await gather(root)
    left_out = [name for name, data in files.items() if has_secret(data, secrets)]
    packed = {name: data for name, data in files.items() if name not in left_out}
    write_new_file(path, _packed(packed))
    screen.document(
        {
            "path": str(path),
            "files": [{"name": name, "size": len(data)} for name, data in packed.items()],
            "left_out": left_out,
        }
    )
    screen.say(f"{path} has:")
    for name, data in packed.items():
        screen.say(f"  {name:15}{show_size(len(data))}")
    if left_out:
        screen.note(f"Left out, since a secret of this data directory was found in it: {', '.join(left_out)}.")


def _new_file(typed: str | None) -> Path:
    path = Path(typed or f"capsa-support-{rfc3339(time.time())[:10]}.zip").absolute()
    check_new(path)
    return path


def _packed(files: dict[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, data in files.items():
            archive.writestr(name, data)
    return buffer.getvalue()
