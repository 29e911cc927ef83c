"""The documents against the code: links lead somewhere, and what they must list, they list."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator
from importlib.util import find_spec
from itertools import groupby, takewhile
from pathlib import Path

import apsw
import pytest

import capsa
from capsa.api.home.backup_settings import KEEP_SETTINGS
from capsa.api.home.settings import SETTINGS_FILE, HomeSettings, read_settings
from capsa.core.keys import Label
from capsa.core.messages import Message
from capsa.errors import CapsaError
from capsa.frontends.cli.commands import SUMMARIES
from capsa.frontends.cli.manual.pages import ENVIRONMENT
from capsa.frontends.cli.manual.syntax import arguments_of
from capsa.frontends.cli.parser import parse
from capsa.frontends.http.app import PUBLIC_OPERATIONS
from capsa.node.state.tables import State
from capsa.stores.tables import schema
from tests.messages import MESH_MESSAGES, PEER_MESSAGES
from tools.manual.links import broken_links, destination, find_pages, local_links

ROOT = Path(__file__).parents[1]
SOURCE = ROOT / "src" / "capsa"
ARCHITECTURE = ROOT / "ARCHITECTURE.md"
PROTOCOL = ROOT / "docs" / "specifications" / "protocol.md"
PEERS = ROOT / "docs" / "specifications" / "peers.md"
PAGES = find_pages(ROOT)
COMMON_OPTIONS = {"--help", "--home", "--json", "--quiet", "--version", "--passphrase-file", "--no-passphrase"}
"""Options that the page on the command line explains once, for all commands."""
MESSAGES = sorted({*PEER_MESSAGES, *MESH_MESSAGES}, key=lambda message: message.code)

_CODE = re.compile(r"```.*?```|`[^`\n]*`", re.DOTALL)
_SHELL = re.compile(r"```sh\n(.*?)```", re.DOTALL)
_INLINE = re.compile(r"`(capsa (?:--json )?[a-z]+(?: [^`\n…]*)?)`")
_MAKE = re.compile(r"`make ([^\s`A-Z]+)[^`]*`")
_TARGET = re.compile(r"^([\w./-]+):", re.MULTILINE)
_FIELD = re.compile(r"`(\w+)`")
_OPTION = re.compile(r"(?<![\w-])--?[a-z][a-z0-9-]*")
_BRACKETS = re.compile(r"\([^()]*\)")
_SOURCE_FILE = re.compile(r"`((?:api|core|net|stores|node|client|frontends|testing|tests)/[\w/]+\.py)`")


def _where(page: Path) -> str:
    return page.relative_to(ROOT).as_posix()


@pytest.mark.parametrize("page", PAGES, ids=_where)
def test_links_lead_somewhere(page: Path) -> None:
    assert not list(broken_links(page, page.read_text("utf-8")))


@pytest.mark.parametrize("link", ["docs/absent.md", "README.md#no-such-heading", "#neither"])
def test_a_dead_link_is_seen(link: str) -> None:
    assert list(broken_links(ROOT / "README.md", f"See [here]({link}).")) == [link]


@pytest.mark.parametrize("page", PAGES, ids=_where)
def test_source_files_that_are_named_exist(page: Path) -> None:
    named = set(_SOURCE_FILE.findall(page.read_text("utf-8")))
    assert not [name for name in named if not any((base / name).exists() for base in (ROOT, ROOT / "src" / "capsa"))]


def test_the_architecture_names_paths_that_exist() -> None:
    paths = re.findall(r"`(\w+/[\w/.]+)`", ARCHITECTURE.read_text("utf-8"))
    assert paths
    assert not [path for path in paths if not (ROOT / path).exists() and not (SOURCE / path).exists()]


def test_the_architecture_says_where_names_are_defined() -> None:
    named = re.findall(r"`(\w+)`\s+in\s+`([\w/]+\.py)`", ARCHITECTURE.read_text("utf-8"))
    assert named
    for name, path in named:
        assert re.search(rf"^(class |def |async def )?{name}\b", (SOURCE / path).read_text("utf-8"), re.MULTILINE)


def test_the_architecture_has_every_layer_and_only_names_from_the_code() -> None:
    names = set(_FIELD.findall(ARCHITECTURE.read_text("utf-8")))
    assert {file.parent.name for file in SOURCE.glob("*/__init__.py")} <= names
    code = b"".join(file.read_bytes() for file in SOURCE.rglob("*.py"))
    assert not [name for name in names if name.encode() not in code]


@pytest.mark.parametrize("layer", ["frontends", "api", "client", "node", "core", "platform"])
def test_the_picture_shows_the_packages_of_a_layer(layer: str) -> None:
    picture = (ROOT / "docs" / "pictures" / "packages.svg").read_text("utf-8")
    box = picture.partition(f'class="name">{layer}<')[2].partition("<rect")[0]
    shown = re.findall(r"\w+", " ".join(re.findall(r'class="parts">([^<]+)', box)))
    packages = {file.parent.name for file in (ROOT / "src" / "capsa" / layer).glob("*/__init__.py")}
    assert set(shown) == packages


@pytest.mark.parametrize("message", MESSAGES, ids=lambda message: message.__name__)
def test_the_protocol_lists_every_message_and_its_fields(message: type[Message]) -> None:
    page = PROTOCOL if message in PEER_MESSAGES else PEERS
    text = page.read_text("utf-8")
    _, row, fields = text.partition(f"\n| {message.code} | `{message.__name__}` |")
    assert row
    told = _FIELD.findall(_without_brackets(fields.partition("|")[0]))
    assert told == list(message.__struct_fields__)


def _without_brackets(text: str) -> str:
    shorter = _BRACKETS.sub("", text)
    return text if shorter == text else _without_brackets(shorter)


def _kinds(error: type[CapsaError]) -> Iterator[str]:
    yield error.kind
    for child in error.__subclasses__():
        if child.__module__ == "capsa.errors":
            yield from _kinds(child)


def test_the_protocol_lists_every_kind_of_error() -> None:
    text = PROTOCOL.read_text("utf-8")
    assert not [kind for kind in _kinds(CapsaError) if f"`{kind}`" not in text]


@pytest.mark.parametrize("label", list(Label))
def test_the_format_lists_every_label(label: Label) -> None:
    text = (ROOT / "docs" / "specifications" / "format.md").read_text("utf-8")
    assert f"\n| `{label}` |" in text


def test_the_format_says_what_every_vector_file_freezes() -> None:
    text = (ROOT / "docs" / "specifications" / "format.md").read_text("utf-8")
    files = sorted((ROOT / "tests" / "vectors").glob("*.json"))
    assert files
    assert not [file.name for file in files if f"(../../tests/vectors/{file.name})" not in text]


def test_no_page_of_the_manual_is_installed_with_the_package() -> None:
    assert not list((ROOT / "src").rglob("*.md"))


def test_the_readme_leads_to_the_contents_and_they_lead_to_every_page() -> None:
    contents = ROOT / "docs" / "README.md"
    assert _where(contents) in local_links((ROOT / "README.md").read_text("utf-8"))
    linked = {destination(contents, link) for link in local_links(contents.read_text("utf-8"))}
    assert set((ROOT / "docs").rglob("*.md")) - {contents} <= linked


@pytest.mark.parametrize("name", list(SUMMARIES))
def test_each_command_has_a_section_with_its_options(name: str) -> None:
    text = (ROOT / "docs" / "reference" / "command-line.md").read_text("utf-8")
    section = text.partition(f"\n### {name}\n")[2].partition("\n#")[0]
    usage = " ".join(code for code in _CODE.findall(section) if re.match(rf"`(``text\n)?{name}\b", code))
    assert usage
    named = set(_OPTION.findall(usage))
    options = [set(argument.flags) for argument in arguments_of(name) if argument.flags]
    assert named <= set().union(*options)
    assert not [flags for flags in options if not flags & (named | COMMON_OPTIONS)]


def _table_rows(text: str) -> list[list[str]]:
    return [[cell.strip() for cell in line.split("|")[1:-1]] for line in text.splitlines() if line.startswith("|")]


def test_the_figures_of_the_readme_are_those_of_the_tables() -> None:
    tables = _table_rows((ROOT / "docs" / "reference" / "performance.md").read_text("utf-8"))

    def figures_of(name: str) -> list[str]:
        [row] = [row for row in tables if row[0].startswith(name)]
        return [cell.partition(" (")[0] for cell in row[1:]]

    put, get = 3, 5
    expected = [
        [figures_of("capsa")[put], figures_of("SeaweedFS")[put]],
        [figures_of("capsa")[get], figures_of("SeaweedFS")[get]],
        figures_of("`PUT`, 16 clients"),
        figures_of("100 photos, first backup")[:2],
        figures_of("10,000 source files, first backup")[:2],
        figures_of("… stored, MB")[:2],
    ]
    section = (ROOT / "README.md").read_text("utf-8").partition("\n## Performance\n")[2].partition("\n#")[0]
    _heading, _rule, *rows = _table_rows(section)
    assert [[own, *re.findall(r"([\d.,]+) with ", others)] for _name, own, others in rows] == expected


def _shell_commands(page: Path) -> list[list[str]]:
    """The commands of a page's shell examples, each side of a pipe by itself, without comments and redirections."""
    commands = []
    for line in "".join(_SHELL.findall(page.read_text("utf-8"))).splitlines():
        lexer = shlex.shlex(line, posix=True, punctuation_chars=True)
        lexer.whitespace_split = True
        for piped, words in groupby(lexer, "|".__eq__):
            if not piped:
                commands.append(list(takewhile(">".__ne__, words)))
    return commands


@pytest.mark.parametrize("page", PAGES, ids=_where)
def test_commands_are_understood(page: Path) -> None:
    text = page.read_text("utf-8")
    commands = [words for words in _shell_commands(page) if words[0] == "capsa"]
    commands += [shlex.split(typed.partition(" > ")[0]) for typed in _INLINE.findall(text)]
    for words in commands:
        parse(words[1:])


@pytest.mark.parametrize("page", PAGES, ids=_where)
def test_the_targets_of_make_and_the_modules_that_are_named_exist(page: Path) -> None:
    commands = _shell_commands(page)
    named = {words[1] for words in commands if words[0] == "make"}
    named |= set(_MAKE.findall(page.read_text("utf-8")))
    assert named <= set(_TARGET.findall((ROOT / "Makefile").read_text("utf-8")))
    modules = {words[words.index("-m") + 1] for words in commands if "-m" in words}
    assert not [module for module in modules if find_spec(module) is None]


def test_the_example_of_settings_is_understood(tmp_path: Path) -> None:
    [example] = re.findall(
        r"```toml\n(.*?)```", (ROOT / "docs" / "reference" / "settings.md").read_text("utf-8"), re.DOTALL
    )
    (tmp_path / SETTINGS_FILE).write_text(example)
    assert read_settings(tmp_path).capacity == 200 * 10**9


def test_every_setting_is_told() -> None:
    text = (ROOT / "docs" / "reference" / "settings.md").read_text("utf-8")
    assert not [name for name in HomeSettings.__struct_fields__ if f"\n| `{name}` |" not in text]
    assert not [name for name in KEEP_SETTINGS if f"\n| `{name}` |" not in text]
    assert not [name for name, _ in ENVIRONMENT if f"\n| `{name}` |" not in text]


def test_the_python_page_tells_of_every_method() -> None:
    text = (ROOT / "docs" / "reference" / "python.md").read_text("utf-8")
    methods = {name for name, value in vars(capsa.Client).items() if callable(value) and not name.startswith("_")}
    told = set(re.findall(r"^### (?:Client\.)?(\w+)$", text, re.MULTILINE))
    assert methods - {"close"} <= told
    assert set(capsa.__all__) - {"__version__"} <= told


def _state() -> tuple[int, apsw.Connection]:
    connection = apsw.Connection(":memory:")
    State(connection)
    return int(connection.pragma("user_version")), connection


def _index() -> tuple[int, apsw.Connection]:
    connection = apsw.Connection(":memory:")
    connection.execute(schema.SCHEMA)
    return schema.VERSION, connection


@pytest.mark.parametrize(
    ("database", "begins", "ends"), [(_index, "**Index**", "###"), (_state, "### state.db", "\n## ")]
)
def test_the_tables_of_a_home_are_told(
    database: Callable[[], tuple[int, apsw.Connection]], begins: str, ends: str
) -> None:
    section = (
        (ROOT / "docs" / "specifications" / "format.md").read_text("utf-8").partition(begins)[2].partition(ends)[0]
    )
    version, connection = database()
    tables = {str(name) for (name,) in connection.execute("SELECT name FROM sqlite_master WHERE type='table'")}
    assert f"`user_version` {version}," in section
    assert not {name for name in tables if f"`{name}`" not in section}


def test_the_manual_lists_all_public_paths_of_the_http_api() -> None:
    [table] = re.findall(
        r"## All requests\n(.*?)\n## ", (ROOT / "docs" / "reference" / "http.md").read_text("utf-8"), re.DOTALL
    )
    told = re.findall(r"`(?:[A-Z]+ )(/[^`]+)`", table)
    assert sorted(set(told)) == sorted({operation.path.replace(":path", "") for operation in PUBLIC_OPERATIONS})


def test_the_manual_shows_no_private_request_of_the_web_ui() -> None:
    pages = (ROOT / "README.md", *(ROOT / "docs").rglob("*.md"))
    assert not [_where(page) for page in pages if "/api/v1/local" in page.read_text("utf-8")]
