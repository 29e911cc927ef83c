"""`doctor --self-test`."""

from __future__ import annotations

import pytest

from capsa.api.health.self_test import run as self_test
from tests.frontends.cli.commands.backing import User

pytestmark = pytest.mark.gate


@pytest.fixture
def user(tmp_path, monkeypatch):
    (tmp_path / "temporary").mkdir()
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / "temporary"))
    yield User(tmp_path, tmp_path / "missing")
    assert [path.name for path in tmp_path.rglob("*")] == ["temporary"]


def only(monkeypatch, *subjects):
    monkeypatch.setattr(self_test, "CHECKS", [one for one in self_test.CHECKS if self_test.subject_of(one) in subjects])


@pytest.mark.full
def test_it_passes_without_a_data_directory_and_leaves_nothing(user):
    result = user("doctor", "--self-test").last
    assert (result["worst"], len(result["checks"])) == ("ok", len(self_test.CHECKS))


def test_a_lock_that_does_nothing_fails_and_the_other_checks_still_run(user, monkeypatch):
    only(monkeypatch, "locks", "privacy")
    monkeypatch.setattr("fcntl.flock", lambda descriptor, operation: None)
    checks = user("doctor", "--self-test", code=1).last["checks"]
    assert {one["name"] for one in checks if one["level"] == "error"} == {"locks"} and checks[-1]["level"] == "ok"
    lines = user.text("doctor", "--self-test", code=1).splitlines()
    assert len(lines) == len(checks) + 1
    assert lines[0].startswith("error    locks: a lock lasts") and "assert is_locked(" in lines[0]


@pytest.mark.full
def test_a_restore_that_differs_fails(user, monkeypatch, tmp_path_factory):
    only(monkeypatch, "backup")
    site = tmp_path_factory.mktemp("site")
    (site / "sitecustomize.py").write_text("import os\nos.utime = lambda *arguments, **options: None\n")
    monkeypatch.setenv("PYTHONPATH", str(site), prepend=":")
    (check,) = user("doctor", "--self-test", code=1).last["checks"]
    assert check["remedy"].endswith("The first restore differs in: Grüße 日本, inner/large, text")
