"""What all tests share: how hypothesis searches, fresh seeds, and `--refuse-skips`, by which CI runs."""

from __future__ import annotations

import gc
import os
import random
import shlex
import socket
import subprocess
import sys
from collections.abc import Callable, Generator, Iterator
from functools import cache
from ipaddress import ip_address
from pathlib import Path
from typing import Any, NoReturn

import pytest
from hypothesis import find, settings, strategies

from capsa.api.home.builds import this_build
from capsa.core.keystore import key_file
from capsa.frontends import cli
from capsa.testing.world.signatures import remembered_signatures
from tests.running.journal import Journal, read_journal
from tests.running.progress import Progress
from tests.variants import leave_out, some

_NAMES_OF_THIS_MACHINE = (None, "", "localhost")
_BEYOND_MAKE_TEST = ("gate", "steady", "full", "big", "long", "safety")

# These tests are not collected on the other kind of system, rather than skipped, because a skipped test fails CI.
collect_ignore = ["platform/posix" if sys.platform == "win32" else "windows"]
collect_ignore += ["wine"]  # only `make test-windows` runs these, by naming the folder

# A failed assertion in a helper module shows its values, as one in a test does.
_PACKAGES = {f"tests.{path.name}" for path in Path(__file__).parent.iterdir() if path.is_dir()}
pytest.register_assert_rewrite(*_PACKAGES - sys.modules.keys())


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--refuse-skips", action="store_true", help="fail the run if any test was skipped")
    parser.addoption("--fresh", type=int, metavar="SEED", help="what fresh seeds begin with (by chance)")
    parser.addoption("--journal", type=Path, metavar="FILE", help="record passed tests, and leave out recorded ones")


@pytest.hookimpl(trylast=True)  # once the reporter is there
def pytest_configure(config: pytest.Config) -> None:
    """Settle how much is tried, and draw a seed where none was given: one for the workers of xdist, too."""
    # `make safety` is a part of `make gate`, so its searches have the same sizes.
    leave_out("not full and not long" if config.option.markexpr == "safety" else config.option.markexpr)
    # No node of a test may pause because the computer that runs the tests is on a low battery or a metered connection.
    os.environ.update(SYSFS_PATH="/nonexistent", DBUS_SYSTEM_BUS_ADDRESS="unix:path=/nonexistent")
    # The same examples in every run, so that a red test is red for everybody; and no deadline, since machines differ.
    settings.register_profile("capsa", deadline=None, derandomize=True, max_examples=some(100))
    settings.load_profile("capsa")
    given: dict[str, int] = getattr(config, "workerinput", {})
    if config.option.journal is not None:
        config.pluginmanager.register(Journal(config, config.option.journal))
        if not given and (passed := read_journal(config.option.journal)):  # a new seed could hide the failure
            given = {"fresh": passed[-1].fresh_seed}
    if config.option.fresh is None:
        config.option.fresh = given.get("fresh") or random.SystemRandom().randrange(10**6, 10**9)
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    if reporter is not None and config.getoption("numprocesses", None) and config.option.verbose == 0:
        config.pluginmanager.register(Progress(reporter))


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    node.workerinput["fresh"] = node.config.option.fresh


def pytest_report_header(config: pytest.Config) -> str:
    return f"fresh seeds: from {config.option.fresh}, as --fresh {config.option.fresh} has them again"


@pytest.fixture(scope="session")
def fresh_seed(pytestconfig: pytest.Config) -> int:
    """Another one in each run, for the seeded searches. A test that fails with it tells how to repeat that."""
    seed: int = pytestconfig.option.fresh
    return seed


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and "fresh_seed" in getattr(item, "fixturenames", ()):
        repeat = f".venv/bin/pytest -m '' --fresh {item.config.option.fresh} {shlex.quote(item.nodeid)}"
        report.sections.append(("To have the same seeds again", repeat))
    return report


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Spare the garbage collector what is there for good: while it comes, and whenever a simulated world runs it."""
    # In its first search, Hypothesis asks the collector what refers to its random source. On Python 3.14, it warns if
    # that object is frozen by then.
    find(strategies.none(), lambda _: True, settings=settings(database=None))
    gc.disable()
    try:
        return (yield)
    finally:
        gc.collect()
        gc.freeze()
        gc.enable()


@pytest.fixture(autouse=True)
def _no_outside_names(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Fail a test that asks for the address of anything but this machine: it would tell others, and need them."""
    look_up, outside = socket.getaddrinfo, []

    def at_home(host: object, *more: Any, **how: Any) -> Any:
        if host in _NAMES_OF_THIS_MACHINE or _is_address(host):
            return look_up(host, *more, **how)  # type: ignore[arg-type]
        outside.append(host)
        raise socket.gaierror(socket.EAI_NONAME, "no test looks up an outside name")

    monkeypatch.setattr(socket, "getaddrinfo", at_home)
    yield
    assert not outside, "use an address of this machine"


@pytest.fixture(autouse=True)
def home_in_advice(monkeypatch: pytest.MonkeyPatch) -> Callable[[], None]:
    """Word advice as for the default data directory, although tests name theirs. Call the fixture to turn this off."""
    original = cli.home_to_suggest
    monkeypatch.setattr(cli, "home_to_suggest", lambda options: "")
    return lambda: monkeypatch.setattr(cli, "home_to_suggest", original)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Keep other programs out of `make test`: a machine may lack them, and they bring races."""
    this_build()  # asks git once, if there is one
    with pytest.MonkeyPatch.context() as patch:
        if not any(mark.name in _BEYOND_MAKE_TEST for mark in item.iter_markers()):
            patch.setattr(subprocess.Popen, "__init__", _refuse_process)
        return (yield)


def _refuse_process(process: subprocess.Popen[bytes], command: object, *_: object, **__: object) -> NoReturn:
    pytest.fail(f"This test starts {command}. Mark it `full`, or `steady` once it has passed `make steady`.")


def _is_address(host: object) -> bool:
    try:
        return bool(ip_address(str(host)))
    except ValueError:
        return False


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish(session: pytest.Session) -> None:
    """Turn a run with skipped tests into a failed one. Workers of xdist have no reporter: their parent judges."""
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if reporter is None or not session.config.getoption("--refuse-skips"):
        return
    if reporter.stats.get("skipped") and session.exitstatus == pytest.ExitCode.OK:
        reporter.write_line("A test was skipped: here that is a failure.", red=True)
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


@pytest.fixture(autouse=True)
def _no_router(monkeypatch: pytest.MonkeyPatch) -> None:
    """Hide this machine's router: only those in a test's own network namespaces may be asked."""
    monkeypatch.setattr("capsa.net.router.gateway.find_gateway", lambda: None)


@pytest.fixture(autouse=True)
def _no_repeated_cryptography(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Check each signature and stretch each passphrase once in a test, whose nodes and commands all do the same."""
    monkeypatch.setattr(key_file, "_stretch", cache(key_file._stretch))
    with remembered_signatures():
        yield
