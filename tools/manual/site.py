"""`make docs`: check the manual's links, and build its searchable site in build/docs/html.

The pages are plain Markdown for readers of the repository. Sphinx gets a copy, with the navigation added, and with a
page for each source file or folder to which the manual links.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from tools.manual.links import ROOT, broken_links, destination, find_pages, local_links
from tools.manual.markup import blocks, fence

_CONTENTS: Final = "docs/README.md"
_PICTURES: Final = (".png", ".svg", ".jpg")
_UNLISTED: Final = "---\norphan: true\nnosearch: true\n---"
"""Front matter that keeps a page out of the navigation and the search."""
_START_PAGE: Final = '<!doctype html><title>capsa</title><meta http-equiv="refresh" content="0; url=README.html">\n'


def navigation(contents: str, pages: Sequence[str]) -> dict[str, list[str]]:
    """Return the pages of each section of the sidebar, by their paths in the repository.

    `contents` is the text of the table of contents, whose headings name the sections. Pages that it lacks come last.
    """
    remaining = [page for page in pages if page not in ("README.md", _CONTENTS)]
    sections: dict[str, list[str]] = {}
    for section in contents.split("\n## ")[1:]:
        title, _, links = section.partition("\n")
        for link in local_links(links):
            if (page := destination(Path(_CONTENTS), link).as_posix()) in remaining:
                remaining.remove(page)
                sections.setdefault(title, []).append(page)
    if not sections:
        raise ValueError(f"{_CONTENTS} needs a heading for each section, with links to its pages.")
    if remaining:
        sections.setdefault("More", []).extend(remaining)
    return sections


def copy_sources(root: Path, sources: Path) -> None:
    """Fill the folder `sources` with the input for Sphinx."""
    pages = find_pages(root)
    for page in pages:
        text = page.read_text("utf-8")
        for link in set(local_links(text)):
            path = destination(page, link)
            name = path.relative_to(root).as_posix()
            if path.suffix in _PICTURES:
                _write(sources / name, path.read_bytes())
            elif path not in pages:
                _write(sources / "source" / f"{name}.md", blocks(_UNLISTED, f"# `{name}`", _listing(path)).encode())
                text = text.replace(f"]({link})", f"](/source/{name}.md)")
        if page == root / "README.md":
            contents = (root / _CONTENTS).read_text("utf-8")
            sections = navigation(contents, [each.relative_to(root).as_posix() for each in pages])
            start = _toctree("", ["Overview <self>", _CONTENTS])
            text = blocks(text, start, *map(_toctree, sections, sections.values(), strict=True))
        _write(sources / page.relative_to(root), text.encode())


def _toctree(title: str, entries: Sequence[str]) -> str:
    return fence("{toctree}", blocks(f":hidden:\n:caption: '{title}'" if title else ":hidden:", "\n".join(entries)))


def _listing(path: Path) -> str:
    """Return a code block with the content of a source file, or with the names in a folder."""
    if path.is_dir():
        return fence("text", "\n".join(sorted(each.name for each in path.iterdir() if each.name != "__pycache__")))
    return fence("python" if path.suffix == ".py" else "text", path.read_text("utf-8"))


def _write(path: Path, content: bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)


def build(root: Path) -> int:
    """Build the site of a repository, and return the exit status."""
    broken = [(page, link) for page in find_pages(root) for link in broken_links(page, page.read_text("utf-8"), root)]
    for page, link in broken:
        print(f"{page.relative_to(root).as_posix()}: broken link: {link}", file=sys.stderr)
    if broken:
        return 1

    # An incremental build would keep deleted pages, and would not repeat the warnings about unchanged pages.
    output = root / "build" / "docs"
    shutil.rmtree(output, ignore_errors=True)
    copy_sources(root, output / "markdown")
    options = ["--quiet", "--fail-on-warning", "--conf-dir", str(Path(__file__).parent), "--doctree-dir", "doctrees"]
    sphinx = subprocess.run([sys.executable, "-m", "sphinx", *options, "markdown", "html"], cwd=output, check=False)
    if sphinx.returncode == 0:
        _write(output / "html" / "index.html", _START_PAGE.encode())
        print("The manual is in build/docs/html. Open its index.html in a browser.")
        print("For excerpts in search results, serve it: python3 -m http.server -b 127.0.0.1 -d build/docs/html")
    return sphinx.returncode


if __name__ == "__main__":
    sys.exit(build(ROOT))
