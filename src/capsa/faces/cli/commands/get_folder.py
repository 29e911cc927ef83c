"""`get -r`: all that lies under a prefix, into a folder."""

from __future__ import annotations

import time
from argparse import Namespace
from pathlib import Path

from capsa.client.catalog.contents import Contents
from capsa.client.files.disk_paths import text_of
from capsa.client.gets.restore import Order, Restored, Restorer, selected
from capsa.client.publications.reader import OthersContents, open_shared
from capsa.core.files.caps import Cap
from capsa.core.files.names import Spellings, nothing_under
from capsa.core.files.restore_paths import Selection
from capsa.core.text.quantities import show_size
from capsa.errors import RefusedError
from capsa.faces.cli.drawing.progress import Progress
from capsa.faces.cli.exits import Exit
from capsa.faces.cli.output import Screen, one_line
from capsa.faces.cli.point_in_time import contents_of
from capsa.faces.cli.reports import Report
from capsa.faces.cli.start import at_home
from capsa.faces.cli.versions import show_size_of


async def get_folder(options: Namespace, asked: Spellings | Cap, screen: Screen) -> Exit:
    """Fetch what is asked for, or was shared by a cap, into the folder of `-o`, or here; the exit code."""
    began = time.monotonic()
    async with at_home(options, keys=not isinstance(asked, Cap), members=True) as context:
        contents: Contents
        if isinstance(asked, Cap):
            contents = shared = await open_shared(context.link, context.reader(), asked)
            selection = Selection(shared.path)
        else:
            contents = await contents_of(options, context, asked, screen)
            selection = Selection(await contents.spelling(asked))
        if options.all_links and isinstance(contents, OthersContents):
            raise RefusedError("Links in another member's folder may lead anywhere.", "Leave out --all-links.")
        target = Path(options.output or ".")
        with Progress(screen, "get", None, time.monotonic) as progress:
            report = _FolderReport(screen, progress)
            order = Order(selection, target, options.force, report, progress, options.all_links)
            restorer = Restorer(context.link, workers=context.workers)
            progress.begin(selection.key)
            async with progress.watching(context.link, context.home.node):
                await restorer.restore(lambda: selected(contents, selection), order)
    if not report.count:
        raise nothing_under(selection.key)
    report.summarise(target, time.monotonic() - began)
    return report.exit


class _FolderReport(Report):
    """Tells of each file that is fetched."""

    def __init__(self, screen: Screen, progress: Progress) -> None:
        super().__init__(screen)
        self._progress = progress
        self._size = 0

    def __call__(self, restored: Restored) -> None:
        """Tell of one file."""
        version = restored.version
        self._progress.end()
        self._progress.clear()
        if restored.error is not None:
            self.fail(version.key, restored.error)
            return
        assert restored.path is not None
        self._files["unchanged" if restored.unchanged else "new"] += 1
        self._size += version.size
        line = {
            "key": version.key,
            "path": text_of(restored.path.absolute()),
            "kind": version.kind.name.lower(),
            "size": version.size,
            "media_type": version.media_type,
            "seconds": round(restored.seconds, 3),
        }
        self._screen.document({**line, "unchanged": True} if restored.unchanged else line)
        if not restored.unchanged:
            self._screen.say(f"{one_line(text_of(restored.path))}: {show_size_of(version)}")

    def summarise(self, target: Path, seconds: float) -> None:
        """Tell of all of them in one line."""
        counts = ", ".join(f"{count:,} {what}" for what, count in self._files.items())
        self._screen.say(f"{target}: {counts}; {show_size(self._size)} in {seconds:.1f} s")
