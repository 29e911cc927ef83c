"""What users of restic and Borg expect of `backup`: exclusions, other sources, commands, and their old snapshots."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest

import capsa
from capsa.client.scan.sources import Fingerprint
from tests.frontends.cli.commands.backing import ann, deny, on_opening, read, write
from tests.frontends.cli.commands.changing import reasons
from tests.frontends.cli.commands.nights import night
from tests.restores.oracle import describe
from tests.walks.pages import example

__all__ = ["ann"]
pytestmark = pytest.mark.gate
ALL = {"docs/a", "docs/b", "docs/sub/c"}


def test_restics_exclusions_hold_in_a_schedule_and_delete_spares_what_they_left_out(ann):
    left_out = {"private/x": "", "app/var/cache/x": "", "$BIN/x": "", "tagged/in/x": "", "large": "x" * 101}
    write(ann.docs, {**left_out, "tagged/.nobackup": "", "app/var/log": "x" * 100})
    Path("list").write_text("# mine\r\n\r\n  $HOME/docs/private/ \r\nvar/cache\r\n$$BIN\r\n.no*\r\n", encoding="utf-16")
    filters = ("--exclude-file", "list", "--exclude-if-present", ".nobackup", "--exclude-larger-than", "100")
    assert ann.backup(*filters, "--daily", "03:00")["warnings"] == []
    assert ann.keys() == {*ALL, "docs/tagged/.nobackup", "docs/app/var/log"}
    Path("list").write_text(Path("list").read_text(encoding="utf-16") + "*.iso\n")
    write(ann.docs, {"new.iso": "", "new": ""})
    assert night(ann).snapshot and ann.keys("docs/new") == {"docs/new"}
    Path("list").unlink()
    assert "exclude file" in night(ann).problem and "exclude file" in reasons(ann)
    write(ann.docs, {"extra": "", "later/.nobackup": "", "later/x": "", "larger": "x" * 200})
    assert ann.restore("docs", "--in-place", "--delete", "--yes")["extra"] == [str(ann.docs / "extra")]
    ann.backup("--daily", "03:00", "--exclude-file", "", "--exclude-larger-than", "")
    assert {"docs/new.iso", "docs/large"} < ann.keys() and ann.keys("docs/later/") == {"docs/later/.nobackup"}


@pytest.mark.parametrize(
    ("line", "said", "code"),
    [
        ("$RECYCLE.BIN", "$RECYCLE is not set", 0),
        ("~/docs/a", "Write $HOME", 0),
        ("*.log  # logs", "comment", 0),
        ('"my file"', "quotation marks", 0),
        ("app\\build", "backslash", 0),
        ("*/", "excludes all", 2),
        ("$PATH", "may not know", 2),
        ("ann", "excludes all", 2),
        ("a[", "not a valid pattern", 2),
    ],
)
def test_a_line_of_an_exclude_file_that_cannot_be_meant_is_named(ann, line, said, code):
    Path("list").write_text(line)
    assert said in ann("backup", "docs", "--exclude-file", "list", "--daily", "03:00", "-q", code=code).stderr
    assert bool(ann("backup", "--list").documents) == (not code)


@pytest.mark.safety
def test_a_variable_that_is_not_set_does_not_widen_a_pattern_of_an_exclude_file(ann, monkeypatch):
    monkeypatch.delenv("DRAFT", raising=False)
    write(ann.docs, {"thesis.pdf": "", "$RECYCLE.BIN/old": ""})
    Path("list").write_text("${DRAFT}*.pdf\n$RECYCLE.BIN\n")

    ann.backup("--exclude-file", "list")

    assert ann.keys() == {*ALL, "docs/thesis.pdf"}


def test_ignore_lines_that_cannot_match_are_named(ann):
    futile = [f"{ann.docs}/a", "$HOME/docs/a", "~/docs/a", "./a", "sub//c", "a[", "sub\\c", "a  # why"]
    write(
        ann.docs,
        {".capsaignore": "\n".join([*futile, "$RECYCLE.BIN", "/build/", "/tmp/", "/tmp/cache", "\\#x", "# a # b"])},
    )
    warnings = ann.backup()["warnings"]
    assert [repr(line) in warning for line, warning in zip(futile, warnings, strict=True)] == [True] * len(futile)


def test_a_single_exclusion_adds_to_a_schedules_and_a_new_schedule_names_what_it_drops(ann):
    ann.backup("--daily", "03:00", "--exclude", "sub")
    ann.backup("--exclude", "a")
    assert ann.keys("--at", "latest") == {"docs/b"}
    assert night(ann).files == 2
    assert ann.backup("--daily", "03:00", "--exclude", "a")["warnings"][0].endswith(": sub")


def test_a_failed_command_is_reported_also_in_a_pipeline_and_when_quiet(ann):
    assert "--after" in ann("backup", "docs", "--quiet", "--after", "exit 3").stderr
    both = ann("backup", "docs", "--before", "false | cat > docs/a", "--after", "exit 3", code=1).stderr
    assert "--before" in both and "--after" in both and len(ann.snapshots()) == 1


def test_reread_finds_what_no_time_tells_and_verbose_names_it(ann, monkeypatch):
    monkeypatch.setattr(Fingerprint, "of", lambda found, acl=None: Fingerprint(found.st_size, 1, 1, 1, 1, 0o755))
    ann.backup()
    write(ann.docs, {"a": "x", "new": ""})
    (ann.docs / "b").unlink()
    assert ann.backup("--verbose")["changes"] == {"docs/b": "gone", "docs/new": "new"}
    assert ann.text("backup", "docs", "--reread", "--verbose").startswith("docs/a: changed\ndocs: 0 new")


def test_a_single_file_has_a_schedule_snapshots_and_a_name_of_its_own(ann, monkeypatch):
    ann("backup", "docs/a", "--daily", "03:00", "--keep-last", "1")
    write(ann.folder, {"docs/a": "later", "other/a": "other"})
    assert night(ann).snapshot and len(ann.snapshots()) == 1
    ann("backup", "other/a", code=7)
    (ann.docs / "a").unlink()
    assert "cannot be read" in night(ann).problem
    assert ann.restore("a", "--in-place", "--delete")["restored"] == 1
    assert read(ann.docs) == {"a": "later", "b": "b", "sub/c": "c"}


@pytest.mark.full
def test_the_output_of_a_command_has_snapshots_and_keep_rules_unless_it_fails(ann, monkeypatch):
    dump = ("backup", "--as", "dumps/shop.sql")
    ann(*dump, "--daily", "03:00", "--keep-last", "2", "--stdin-from", "cat", "docs/a")
    monkeypatch.chdir(ann.docs)
    for day in ("Monday", "Tuesday"):
        write(ann.docs, {"a": day})
        assert night(ann).snapshot
    before = ann.snapshots()
    for command in ("echo half; exit 1", "false | gzip", "true", "no-such-program"):
        assert "--stdin-from" in ann(*dump, "--stdin-from", command, code=1).stderr
    ann(*dump, "--stdin-from", "sh", "-c", "false | gzip", code=1)
    ann(*dump, "--stdin-from", "echo", "late", "--daily", "04:00", code=2)
    assert (ann.snapshots(), len(before)) == (before, 2)
    assert ann("backup").last["snapshot"]["bytes"] == len("Tuesday")
    ann.restore("dumps/shop.sql", "-o", "out")
    assert read("out") == {"shop.sql": "Tuesday"}
    ann("restore", "dumps/shop.sql", "--in-place", code=7)


def test_an_import_changes_no_current_file_forgets_nothing_and_comes_first(ann, monkeypatch):
    real = ann.backup("--daily", "03:00", "--keep-last", "1")["snapshot"]
    write(Path("old"), {"a/was a folder": "old", "gone": "gone", ".capsaignore": "gone"})
    write(Path("old"), {"a/CACHEDIR.TAG": "Signature: 8a477f597d28d172789f06886806bc55"})
    for time in ("2021-03-04T05:06:07.123456789+01:00", real["time"], "2020-01-01 00:00Z"):
        ann("backup", "old", "--as", "docs", "--time", time)
    listed = ann.snapshots()
    assert [one["time"] for one in listed[:2]] == ["2020-01-01T00:00:00Z", "2021-03-04T04:06:07Z"]
    assert [one["imported"] for one in listed] == [True, True, True, False]
    assert ann.keys() == ann.keys("--at", "latest") == ALL
    with capsa.Client(ann.home) as client:
        assert client.usage().total.snapshots == listed[0]["bytes"]
    assert ann.restore("docs", "-o", "out")["snapshot"] == real
    assert ann("backup", "old", "--as", "docs", "--time", "2020-01-01 00:00Z").last["snapshot"] == listed[0]
    ann("restore", "docs", "--in-place", "--at", "2021-12-31", "--delete", "--yes", code=7)
    shutil.rmtree(ann.docs)
    ann.restore("docs", "--in-place", "--at", "2021-12-31")
    assert describe(b"docs") == describe(b"old")
    for refused in (("2999-01-01",), ("soon",), ("2020-01-01", "--keep-last", "1")):
        ann("backup", "old", "--as", "docs", "--time", *refused, code=2)
    on_opening(monkeypatch, "gone", deny)
    ann("backup", "old", "--as", "docs", "--time", "2019-01-01", code=1)
    assert ann.snapshots() == listed


def test_the_client_has_the_same_options(ann):
    Path("list").write_text("sub")
    with capsa.Client(ann.home) as client:
        assert client.backup("docs", exclude_file=Path("list"), exclude_larger_than="1MB", verbose=True).new == 2
        assert client.backup("today.txt", stdin_from="echo hello").snapshot.size == 6
        assert client.restore_folder("docs", into="there", exclude="b").complete
    assert read("there") == {"a": "a"}


@pytest.mark.big
def test_the_recipe_of_the_manual_imports_a_restic_history(ann):
    recipe = example("import from restic")
    environment = os.environ | {"RESTIC_REPOSITORY": "repo", "RESTIC_PASSWORD": "dummy", "HOME": str(ann.folder)}
    environment |= {
        "CAPSA_HOME": str(ann.home),
        "TZ": "UTC",
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }
    subprocess.run(["restic", "init"], env=environment, check=True)
    states = {}
    for year in (2021, 2022, 2023):
        shutil.rmtree(ann.docs / "sub")
        write(ann.docs, {"a": str(year) * 100_000, f"sub/Mu\u0308ller {year}": "x"})
        (ann.docs / "sub" / "link").symlink_to("./../sub/")
        os.link(ann.docs / "b", ann.docs / f"b {year}")
        states[f"{year}-05-06T07:08:09Z"] = describe(b"docs")
        subprocess.run(["restic", "backup", ann.docs, "--time", f"{year}-05-06 07:08:09"], env=environment, check=True)
    subprocess.run(["bash", "-c", recipe, "import", ann.docs], env=environment, check=True)
    assert [one["time"] for one in ann.snapshots()] == list(states)
    for time, state in states.items():
        ann.restore("docs", "--at", time, "--into", time)
        assert describe(time.encode()) == state
    assert ann.keys() == set() and ann.backup()["new"]


def test_a_backup_keeps_the_computer_awake_from_its_first_command_to_its_last(ann, monkeypatch):
    log = Path("log").absolute()

    @contextmanager
    def stay_awake(reason):
        log.write_text("awake\n")
        yield
        log.write_text(log.read_text() + "may sleep\n")

    monkeypatch.setattr("capsa.api.backup.run.stay_awake", stay_awake)
    ann.backup("--before", f"echo before >> {log}", "--after", f"echo after >> {log}")
    assert log.read_text().splitlines() == ["awake", "before", "after", "may sleep"]
