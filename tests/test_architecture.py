"""The architecture as failing tests: what the layers of import-linter cannot say. Reasons stand in the messages.

What a module reaches is looked up as Python would: an alias, a module within a module and a name that another module
passes on are all treated alike.
"""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Collection, Iterator
from functools import lru_cache
from graphlib import TopologicalSorter
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from types import BuiltinMethodType, MethodType, ModuleType

import pytest

SOURCE = Path(__file__).parents[1] / "src" / "capsa"
MODULES = sorted(SOURCE.rglob("*.py"))
NAMELESS_ROOMS = {"utils", "helpers", "common", "interfaces"}

PURE = {
    *("__future__", "base64", "binascii", "bisect", "collections", "dataclasses", "datetime", "enum", "errno"),
    *("fractions", "functools", "hashlib", "heapq", "hmac", "html", "itertools", "json", "math", "operator", "re"),
    *("shlex", "statistics", "string", "struct", "textwrap", "types", "typing", "unicodedata", "zlib"),
    *("contextlib.suppress", "csv", "zlib_ng"),
    *(
        "blake3",
        "cryptography",
        "msgspec",
        "webencodings",
        "capsa.advice",
        "capsa.core",
        "capsa.errors",
        "capsa.shell",
        "capsa.runtime",
    ),
    *("array", "compression.zstd", "numpy", "pyfastcdc", "pyexpat", "xml.parsers", "xml.etree"),
}
"""What `core` may import, with what lies below."""
NOT_INSTALLED = set() if find_spec("zlib_ng") else {"zlib_ng"}
"""zlib-ng is a dependency only on the platforms for which it has wheels."""
IMPURE_METHODS = {"now", "today", "utcnow", "generate", "generate_key"}
"""Clocks and random sources within what is pure otherwise."""
IMPURE_BUILTINS = {"open", "input", "print", "breakpoint", "exec", "eval", "getattr", "vars", "globals", "__import__"}

CONCRETE = (
    "capsa.net.transports",
    "capsa.stores.disk.SystemDisk",
    "capsa.stores.disk.SystemFile",
    "capsa.stores.bucket.s3",
    "capsa.stores.bucket.store",
    "capsa.stores.index",
    "capsa.stores.segments",
    "capsa.stores.wrappers",
)
MAY_CHOOSE = {
    "node/storage.py",
    "api/home/running_node.py",
    "api/home/node_factory.py",
    "api/home/target_places.py",
    "api/health/doctor/index_rebuild.py",
}
"""What builds a node's store, and what talks to a node, or to a disk without one, before there is anything to pass."""

OF_ONE_SYSTEM = (
    *("_winapi", "fcntl", "grp", "msvcrt", "psutil", "pty", "pwd", "resource", "select", "termios", "tty", "winreg"),
    *("xattr", "ctypes.CDLL", "ctypes.WinDLL", "ctypes.cdll", "ctypes.util", "ctypes.windll", "ctypes.wintypes"),
    *("os.execv", "os.execve", "os.kill", "os.name", "os.open", "platform.system", "sys.platform", "/proc", "/sys"),
    "shutil.disk_usage",
)
"""What some system lacks, what behaves differently there, and what asks which system this is.

`make check` finds the other functions that Windows or macOS lacks, by running mypy for each system.
"""
WORDS_OF_ONE_SYSTEM = {
    *("add_reader", "add_signal_handler", "add_writer", "create_unix_connection", "create_unix_server"),
    *("creationflags", "dir_fd", "dst_dir_fd", "pass_fds", "preexec_fn", "src_dir_fd", "st_ctime", "start_new_session"),
}
"""The same for attributes and keyword arguments."""
MAY_KNOW_THE_SYSTEM = {
    "errors.py": {"sys.platform"},  # it lies below the package, and explains an error of macOS
    "installation.py": {"sys.platform"},  # it lies below the package, too, and quotes a command
    "shell.py": {"sys.platform"},  # it quotes the commands in the hints of errors
    "frontends/cli/support/contents.py": {"platform.system"},  # it only reports the name
    "testing/world/__main__.py": {"os.execve"},  # the simulation's command
}

CREATING = {
    *("mkdir", "makedirs", "copytree", "create_private_folder"),
    *("O_CREAT", "copyfile", "create_private_file", "touch", "write_bytes", "write_text"),
}
"""The names by which code creates a folder or a file that belongs to whoever runs it."""
CREATE_ELSEWHERE = (
    *("platform/", "testing/", "api/health/self_test/", "frontends/cli/demo/", "stores/targets/directory.py"),
    *("api/restore/", "client/gets/", "frontends/fsspec/", "api/home/new_files.py", "api/mount/mount_point.py"),
    *("api/cluster/processes.py", "frontends/cli/commands/man.py", "api/web/browser.py"),
)
"""The modules that write outside data directories: to targets, temporary folders, and places that the user names."""
MAY_CREATE = {
    "stores/ownership.py": {"mkdir", "create_private_folder", "create_private_file", "O_CREAT"},
    "api/home/read_only.py": {"copytree", "copyfile"},  # temporary copies, which no other process uses
    "frontends/cli/logs/writer.py": {"open"},  # it gives a new log to the owner of its folder
    "node/control/puts.py": {"touch"},  # a method of that name, which creates no file
}


def _within(name: str, places: Collection[str]) -> bool:
    return any(name == place or name.startswith(f"{place}.") for place in places)


@lru_cache(maxsize=1)  # a tree is asked several things, one after the other
def _nodes(tree: ast.AST) -> tuple[ast.AST, ...]:
    return tuple(ast.walk(tree))


@lru_cache(maxsize=1)
def _bound(tree: ast.AST) -> tuple[tuple[str, str, object], ...]:
    """The names that imports bind, anywhere in a tree: each with where it is from, and what it stands for."""
    return tuple(_bindings(tree))


def _bindings(tree: ast.AST) -> Iterator[tuple[str, str, object]]:
    for node in _nodes(tree):
        if isinstance(node, ast.Import):
            for alias in node.names:
                module = import_module(alias.name)
                yield (
                    (alias.asname, alias.name, module)
                    if alias.asname
                    else (
                        alias.name.partition(".")[0],
                        alias.name,
                        import_module(alias.name.partition(".")[0]),
                    )
                )
        elif isinstance(node, ast.ImportFrom) and node.module and node.module not in NOT_INSTALLED:
            home = import_module(node.module)
            for alias in node.names:
                full = f"{node.module}.{alias.name}"
                there = getattr(home, alias.name) if hasattr(home, alias.name) else import_module(full)
                yield alias.asname or alias.name, full, there


@lru_cache(maxsize=1)
def _reached(tree: ast.AST) -> tuple[object, ...]:
    """All that a tree can name of other modules: what it imports, and what lies within that and is named, too."""
    bound = {name: there for name, _, there in _bound(tree)}

    def look_up(node: ast.AST) -> object:
        if isinstance(node, ast.Name):
            return bound.get(node.id)
        if isinstance(node, ast.Attribute):
            home = look_up(node.value)
            return getattr(home, node.attr, None) if isinstance(home, ModuleType | type) else None
        return None

    named = [look_up(node) for node in _nodes(tree) if isinstance(node, ast.Attribute)]
    return (*bound.values(), *filter(None, named))


def _place(there: object) -> str:
    """The full name under which a module or a class is defined; nothing for anything else."""
    if isinstance(there, ModuleType):
        return there.__name__
    return f"{there.__module__}.{there.__qualname__}" if isinstance(there, type) else ""


def _names(tree: ast.AST) -> set[str]:
    return {node.id for node in _nodes(tree) if isinstance(node, ast.Name)}


def _methods(tree: ast.AST) -> set[str]:
    """The names of the functions that a tree calls, or takes, of something else."""
    calls = (node.func for node in _nodes(tree) if isinstance(node, ast.Call))
    called = {function.attr for function in calls if isinstance(function, ast.Attribute)}
    return called | {there.__name__ for there in _reached(tree) if isinstance(there, MethodType | BuiltinMethodType)}


def _impurities(tree: ast.AST) -> set[str]:
    """What in a tree may read a clock, a random source or a file, or wait for anything."""
    modules = {_place(there) for there in _reached(tree) if isinstance(there, ModuleType)}
    found = {name for name in modules | {full for _, full, _ in _bound(tree)} if not _within(name, PURE)}
    found |= _methods(tree) & IMPURE_METHODS
    found |= _names(tree) & IMPURE_BUILTINS
    return found | {node.name for node in _nodes(tree) if isinstance(node, ast.AsyncFunctionDef)}


def _choices(tree: ast.AST) -> set[str]:
    """The concrete stores, transports and disks that a tree reaches."""
    return {name for there in _reached(tree) if _within(name := _place(there), CONCRETE)}


def _secret_ways(tree: ast.AST) -> set[str]:
    """Ways to a module that no import shows."""
    found = {full for _, full, _ in _bound(tree) if _within(full, ["importlib"])} | (_names(tree) & {"__import__"})
    return found | ({"sys.modules"} if any(there is sys.modules for there in _reached(tree)) else set())


def _system_calls(tree: ast.AST) -> set[str]:
    """What in a tree depends on the operating system. Nothing is imported for this, since some of it is not here."""
    bound = {}
    for node in _nodes(tree):
        if isinstance(node, ast.Import):
            bound |= {alias.asname or alias.name: alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            bound |= {alias.asname or alias.name: f"{node.module}.{alias.name}" for alias in node.names}
    names, words = set(bound.values()), set()
    for node in _nodes(tree):
        if isinstance(node, ast.Attribute):
            words.add(node.attr)
            if isinstance(node.value, ast.Name) and node.value.id in bound:
                names.add(f"{bound[node.value.id]}.{node.attr}")
        elif isinstance(node, ast.keyword):
            words.add(node.arg)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and re.match(r"/(proc|sys)/", node.value):
            names.add(node.value[: node.value.index("/", 1)])
    parts = [f"capsa.platform.{system}" for system in ("linux", "macos", "posix", "windows")]
    found = {
        place for place in (*OF_ONE_SYSTEM, *parts, "/proc", "/sys") if any(_within(name, [place]) for name in names)
    }
    for function in (node for node in _nodes(tree) if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)):
        used = {node.attr for node in ast.walk(function) if isinstance(node, ast.Attribute)}
        if "st_ctime_ns" in used and used & {"stat", "lstat", "fstat"}:  # on Windows, that is the time of creation
            found.add("st_ctime_ns of Python's own stat")
    return found | (words & WORDS_OF_ONE_SYSTEM)


def _creations(tree: ast.AST) -> set[str]:
    """The ways in which a tree creates folders or files."""
    names = {node.attr for node in _nodes(tree) if isinstance(node, ast.Attribute)}
    found = CREATING & (names | {node.name for node in _nodes(tree) if isinstance(node, ast.alias)})
    for call in (node for node in _nodes(tree) if isinstance(node, ast.Call)):
        if getattr(call.func, "attr", getattr(call.func, "id", "")) == "open":
            given = map(ast.unparse, (*call.args, *(keyword.value for keyword in call.keywords)))
            found |= {"open" for mode in given if re.fullmatch(r"'[wax][bt+]*'", mode)}
    return found


def _vanishing_errors(tree):
    """The numbers of the lines that catch every `CapsaError` or `Exception`, and neither raise nor use the error."""

    def is_broad(classes):
        return any(re.search(r"\b(CapsaError|Exception|BaseException)\b", ast.unparse(one)) for one in classes)

    def passes_on(handler):
        inside = list(ast.walk(handler))
        uses_error = any(isinstance(node, ast.Name) and node.id == handler.name for node in inside)
        return uses_error or any(isinstance(node, ast.Raise) for node in inside)

    lines = []
    for node in _nodes(tree):
        if isinstance(node, ast.Call):
            function = getattr(node.func, "attr", getattr(node.func, "id", ""))
            if function == "suppress" and is_broad(node.args):
                lines.append(node.lineno)
        elif isinstance(node, ast.ExceptHandler) and is_broad([node.type]) and not passes_on(node):
            lines.append(node.lineno)
    return lines


def _where(module: Path) -> str:
    return module.relative_to(SOURCE).as_posix()


def _tree(module: Path) -> ast.AST:
    return ast.parse(module.read_text("utf-8"))


@pytest.mark.gate
def test_core_is_pure() -> None:
    core = [module for module in MODULES if _where(module).startswith("core/")]
    assert core
    found = {_where(module): impure for module in core if (impure := _impurities(_tree(module)))}
    assert not found, "core/ takes bytes, values, `now` and entropy as arguments, and decides at once: no I/O, no async"


@pytest.mark.gate
def test_only_the_composition_root_names_concrete_stores_and_transports() -> None:
    found = {}
    for module in MODULES:
        where = _where(module)
        if where in MAY_CHOOSE or where.startswith(("stores/", "net/", "platform/", "testing/")):
            continue
        tree = _tree(module)
        offences = _choices(tree)
        if where.startswith(("client/", "node/", "frontends/cli/commands/")):
            offences |= _secret_ways(tree)
        if offences:
            found[where] = offences
    assert not found, (
        "take a BlockStore, Disk or Transport as an argument: only node/storage.py and the start-up choose one"
    )


@pytest.mark.gate
def test_only_one_package_knows_the_operating_system() -> None:
    outside = [module for module in MODULES if not _where(module).startswith("platform/")]
    found = {_where(module): calls for module in outside if (calls := _system_calls(_tree(module)))}
    assert found == MAY_KNOW_THE_SYSTEM, (
        "use or add a function of capsa.platform: this is missing, or silently does something else, on Windows or macOS"
    )


@pytest.mark.parametrize(
    "source",
    [
        "import fcntl",
        "def f():\n    from pwd import getpwuid",
        "import ctypes.util",
        "import ctypes\nctypes.CDLL(None)",
        "import sys\nsys.platform",
        "from sys import platform as system",
        "import os as o\no.open('a', 0)",
        "import os\nos.stat('a', dir_fd=3)",
        "def f(path):\n    return path.stat().st_ctime_ns",
        "f'/proc/{pid}/stat'",
        "from capsa.platform.windows import handles",
        "from capsa.platform import linux",
    ],
)
def test_what_depends_on_the_system_is_seen(source: str) -> None:
    assert _system_calls(ast.parse(source))


def test_the_interface_of_the_platform_package_may_be_used() -> None:
    assert not _system_calls(ast.parse("import os\nfrom capsa import platform\nplatform.files\nos.fspath(path.open())"))


@pytest.mark.gate
def test_one_module_creates_the_folders_and_files_of_a_data_directory():
    checked = [module for module in MODULES if not _where(module).startswith(CREATE_ELSEWHERE)]
    found = {_where(module): ways for module in checked if (ways := _creations(_tree(module)))}
    assert found == MAY_CREATE, "use capsa.stores.ownership: otherwise one run as administrator locks the owner out"


@pytest.mark.parametrize(
    "source", ["path.mkdir()", "from os import makedirs as m", "os.O_CREAT", "path.open('ab')", "open(path, mode='w')"]
)
def test_what_creates_a_folder_or_a_file_is_seen(source):
    assert _creations(ast.parse(source))


@pytest.mark.gate
def test_no_module_suppresses_every_error_without_a_trace():
    found = {_where(module): lines for module in MODULES if (lines := _vanishing_errors(_tree(module)))}
    assert not found, "catch a specific error, report it, or log it with capsa.suppression"


@pytest.mark.parametrize(
    ("source", "vanishes"),
    [
        ("with suppress(OSError, CapsaError): work()", True),
        ("with contextlib.suppress(Exception): work()", True),
        ("try: work()\nexcept errors.CapsaError: result = None", True),
        ("with suppress(NotFoundError): work()", False),
        ("try: work()\nexcept CapsaError as error: report(error)", False),
        ("try: work()\nexcept BaseException: clean_up(); raise", False),
    ],
)
def test_a_vanishing_error_is_told_from_a_handled_one(source, vanishes):
    assert bool(_vanishing_errors(ast.parse(source))) is vanishes


def test_no_module_takes_an_unreadable_path_for_a_missing_one_by_accident():
    hiding = re.compile(r"\.(?:exists|is_dir|is_file|is_symlink)\(\)")
    checked = [module for module in MODULES if not _where(module).startswith("testing/")]
    found = {_where(module) for module in checked if hiding.search(module.read_text("utf-8"))}
    # The first two look at capsa's own installation. The third asks a `DirEntry`, which raises.
    assert found == {"installation.py", "frontends/http/assets.py", "platform/machine/drives.py"}, (
        "use path_exists and its siblings in capsa.platform.status: the methods of Path answer False after any error"
    )


def test_no_task_of_capsa_can_start_eagerly():
    plain = re.compile(r"asyncio\.(?:TaskGroup|create_task|ensure_future)\b|loop(?:\(\))?\.create_task\(")
    found = {_where(module) for module in MODULES if plain.search(module.read_text("utf-8"))}
    assert found == {"runtime.py"}, "use TaskGroup and start_task of capsa.runtime: a program may have eager tasks"


def test_the_scripts_of_the_web_ui_have_no_import_cycle():
    """Dynamic imports count, too. To break a cycle, pass a function in, or move it to a script of its own."""
    scripts = (SOURCE / "frontends" / "http" / "page").glob("*.js")
    imports = {script.name: re.findall(r'"\./([\w-]+\.js)"', script.read_text("utf-8")) for script in scripts}
    assert "dom.js" in imports["main.js"]
    assert set(TopologicalSorter(imports).static_order()) == set(imports)


def test_one_module_parses_xml():
    parser = re.compile(r"^ *(?:from|import) (?:xml|lxml|pyexpat|defusedxml)\b", re.MULTILINE)
    found = [_where(module) for module in MODULES if parser.search(module.read_text("utf-8"))]
    assert found == ["core/xml_reader.py"], "use parse_xml: it limits what a document expands to"


def test_a_thing_lives_where_its_noun_lives() -> None:
    nameless = [_where(m) for m in MODULES if NAMELESS_ROOMS & {part.removesuffix(".py") for part in m.parts}]
    assert not nameless, "name the module after what lives in it: a room for everything ends up holding everything"


@pytest.mark.parametrize(
    "source",
    [
        "import os",
        "import os.path",
        "from os import path",
        "def f():\n    import asyncio",
        "from asyncio import sleep",
        "import uuid",
        "from datetime import datetime\nread = datetime.now",
        "import datetime as d\nd.date.today()",
        "import statistics\nstatistics.random.random()",
        "from dataclasses import sys",
        "from capsa.runtime import asyncio",
        "from cryptography.hazmat.primitives.ciphers.aead import AESGCM\nAESGCM.generate_key(128)",
        "def f(path):\n    with open(path) as file: ...",
        "class A:\n    async def f(self): ...",
    ],
)
def test_what_is_impure_is_seen_however_it_is_imported(source: str) -> None:
    assert _impurities(ast.parse(source))


@pytest.mark.parametrize(
    "source",
    [
        "from capsa.stores.segments import SegmentStore",
        "def f():\n    from capsa.net.transports.tcp import TcpTransport as T",
        "import capsa.stores.disk\ncapsa.stores.disk.SystemDisk",
        "import capsa.stores.disk as d\nd.SystemDisk",
        "from capsa.stores import disk\ndisk.SystemDisk",
        "from capsa.node.storage import SegmentStore",
        "from capsa.node import storage\nstorage.SegmentStore",
        "from capsa.stores import segments",
    ],
)
def test_what_is_concrete_is_seen_however_it_is_imported(source: str) -> None:
    assert _choices(ast.parse(source))


@pytest.mark.parametrize(
    "source",
    ["from importlib import import_module", "import importlib as i", "import sys\nsys.modules", "__import__('capsa')"],
)
def test_a_way_that_no_import_shows_is_seen(source: str) -> None:
    assert _secret_ways(ast.parse(source))


def test_what_is_pure_and_abstract_passes() -> None:
    source = "from datetime import UTC, datetime\nfrom capsa.stores.disk import Disk\ndatetime.fromtimestamp(0, UTC)"
    assert not _choices(ast.parse(source))
    assert not _impurities(ast.parse(source.replace("stores.disk", "runtime").replace("Disk", "Clock")))


def test_no_test_module_is_imported_by_another_module() -> None:
    """Shared code belongs in a fixture or a helper module."""
    imports = re.compile(r"^ *(?:from|import) tests\b.*?\b(test_\w+)", re.MULTILINE)
    paths = sorted(Path(__file__).parent.rglob("*.py"))
    assert not [
        (path, name) for path in paths for name in imports.findall(path.read_text("utf-8")) if name != path.stem
    ]
