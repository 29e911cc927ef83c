"""Which target a backup uses, and whether it keeps a local copy beside that target."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.frontends.cli.commands.backing import read, write
from tests.frontends.cli.commands.target_owner import ann, film  # noqa: F401 - a fixture
from tests.frontends.cli.inprocess import run

pytestmark = pytest.mark.full


def is_restored_without_the_disk(ann, name):  # noqa: F811
    plug_in = ann.unplug(ann.usb)
    back = ann.folder / f"back-{Path(name).name}"
    code = run(ann.home, "get", f"docs/{name}", "-o", str(back)).code
    plug_in()
    return not code and back.read_bytes() == (ann.docs / name).read_bytes()


def recover_and_restore(ann):  # noqa: F811
    ann.backup("--to", ann.usb)
    files = read(ann.docs)
    shutil.rmtree(ann.docs)
    ann.recover(ann.usb, "--replaces", "Ann")
    ann("resume", "docs", "--restore")
    assert read(ann.docs) == files


def test_a_path_inside_a_target_creates_no_second_target(ann):  # noqa: F811
    ann.backup("--to", ann.usb)
    [inside] = (path for path in (ann.usb / "capsa-target").iterdir() if path.is_dir())
    ann.backup("--to", inside)
    ann("target", "add", inside / "states")
    assert len(ann("target", "list").documents) == len(list(ann.usb.rglob("target.json"))) == 1


def test_a_recovered_computer_keeps_a_local_copy_of_new_files(ann):  # noqa: F811
    recover_and_restore(ann)
    for name in ("new", "newer"):
        write(ann.docs, {name: film(name), "sub/film": film("film") + name})  # most of the film is only on the disk
        ann.backup()
        assert is_restored_without_the_disk(ann, name)


@pytest.mark.parametrize("is_recovered", [False, True])
def test_auto_stays_without_a_local_copy_once_the_owner_has_chosen_that(ann, is_recovered):  # noqa: F811
    if is_recovered:
        recover_and_restore(ann)
    ann.backup("--to", ann.usb, "--local-copy", "no")
    write(ann.docs, {"new": film("new")})
    ann.backup()
    assert not is_restored_without_the_disk(ann, "new")


def test_a_recovered_folder_that_does_not_fit_is_not_copied_to_this_disk(ann, monkeypatch):  # noqa: F811
    recover_and_restore(ann)

    async def room_to_spare(self, *_):
        return 300_000

    monkeypatch.setattr("capsa.stores.wrappers.quota.SpaceGuard.room_to_spare", room_to_spare)
    write(ann.docs, {"note": "second"})
    ann.backup()
    assert not is_restored_without_the_disk(ann, "sub/film")


def test_a_backup_that_changes_the_stored_settings_leaves_its_disk_current(ann):  # noqa: F811
    ann.backup("--to", ann.usb, "--daily", "03:00")
    settings = ann.home / "capsa.toml"
    settings.write_text(settings.read_text().replace("03:00", "04:00"))
    ann.backup()
    assert ann("target", "list").last["current"]
