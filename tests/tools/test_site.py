"""`make docs` refuses broken links, and prepares the pages for Sphinx. `.ci/run` builds the real site."""

from __future__ import annotations

import pytest

from tools.manual.links import broken_links
from tools.manual.site import build, copy_sources, navigation

README = "# Title\n\n## Manual\n\n[Contents](docs/README.md)\n"
CONTENTS = "# Contents\n\n## Guides\n\n- [Guide](guide.md)\n"
GUIDE = "# Guide\n\n## Papers & `a_b.c`\n\n## Twice\n\n## Twice\n\n## Größe\n\n```sh\n# comment\n```\n"


@pytest.fixture
def root(tmp_path):
    files = {
        "README.md": README,
        "docs/README.md": CONTENTS,
        "docs/guide.md": GUIDE,
        "src/code.py": "answer = 42\n",
        "../outside.md": "",
    }
    for name, text in files.items():
        path = tmp_path / "repository" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, "utf-8")
    return tmp_path / "repository"


@pytest.mark.parametrize(
    "text",
    [
        "[a](absent.md)",
        "[a](guide.md#absent)",
        "[a](#absent)",
        "[a](guide#twice)",
        "[a](guide.md#)",
        "[a]()",
        "[a](guide.md#comment)",
        "[a](guide.md#twice-2)",
        "[a](guide.md#papers-a_bc)",
        "[a](../README.md#absent)",
        "[a](../src/absent.py)",
        "[a](../src/code.py#absent)",
        "[a](../absent)",
        "[a](../../outside.md)",
        "[a](/docs/guide.md)",
        "[`only code`](absent.md)",
        "[two\nlines](absent.md)",
        "![a](absent.png)",
        "[a][b]\n\n[b]: absent.md",
        "| a |\n|---|\n| [a](absent.md) |",
    ],
)
def test_a_broken_link_fails_the_build(root, text, capsys):
    (root / "docs" / "page.md").write_text(f"# Page\n\n{text}\n")
    assert build(root) == 1
    assert capsys.readouterr().err.startswith("docs/page.md: broken link: ")


@pytest.mark.parametrize(
    "link", ["#papers--a_bc", "#twice-1", "#größe", "../README.md#manual", "../src", "https://example.net/#a"]
)
def test_a_link_that_works_on_github_is_accepted(root, link):
    assert not list(broken_links(root / "docs" / "guide.md", f"[a]({link}) `[b](absent.md)`", root))


def test_linked_files_and_folders_become_pages(root, tmp_path):
    (root / "docs" / "page.md").write_text("[a](../src/code.py) [b](../src)")
    copy_sources(root, tmp_path / "out")
    assert (tmp_path / "out/docs/page.md").read_text() == "[a](/source/src/code.py.md) [b](/source/src.md)"
    assert "answer = 42" in (tmp_path / "out/source/src/code.py.md").read_text()
    assert "code.py" in (tmp_path / "out/source/src.md").read_text()


def test_the_navigation_follows_the_contents_and_omits_no_page():
    pages = ["README.md", "CHANGELOG.md", "NEW.md", "docs/README.md", "docs/guide.md"]
    sections = navigation(f"{CONTENTS}\n## Project\n\n- [Changelog](../CHANGELOG.md)\n", pages)
    assert sections == {"Guides": ["docs/guide.md"], "Project": ["CHANGELOG.md"], "More": ["NEW.md"]}
    with pytest.raises(ValueError, match="heading"):
        navigation("# Title", pages)
