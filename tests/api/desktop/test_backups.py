from __future__ import annotations

import os
import shutil

import pytest

from capsa.api.backup.command import backup
from capsa.api.backup.jobs.editing import stop_backup
from capsa.api.backup.jobs.listing import list_backups
from capsa.api.desktop.backups import add_backup, back_up_soon, list_local_backups
from capsa.api.desktop.local_folders import list_subfolders, typed_folder, usual_folders
from capsa.api.members.replacement import replace_computer
from capsa.api.publications.folders import publish
from capsa.errors import CapsaError, NotFoundError, RefusedError, UsageError
from tests.api.household import fill, household, put


def test_the_usual_folders_have_the_names_of_this_desktop(user):
    fill(user, "Bilder/a", "Pictures/b", ".config/user-dirs.dirs")
    (user / ".config/user-dirs.dirs").write_text('XDG_PICTURES_DIR="$HOME/Bilder"\nXDG_DOCUMENTS_DIR="$HOME/"\n')
    assert usual_folders() == [user / "Bilder"]


def test_only_folders_that_can_be_chosen_are_listed(user):
    fill(user, "b/x", "A/x", ".hidden/x", "file", "cafe/x")
    (user / os.fsdecode(b"\xff")).mkdir()
    (user / "loop").symlink_to("loop")
    assert (list_subfolders().folders, list_subfolders().above) == (("A", "b", "cafe"), str(user.parent))
    with pytest.raises(CapsaError, match="file cannot be opened"):
        list_subfolders("~/file")


@pytest.mark.parametrize("form", ["~/My Photos/", " {}/My Photos\n", "'{}/My Photos'", "file://{}/My%20Photos"])
def test_a_path_as_people_paste_it(user, form):
    assert typed_folder(form.format(user)) == user / "My Photos"


@pytest.mark.parametrize("text", ["", " ", "Pictures", "~ben/Pictures", "/a\0b", "C:\\Users"])
def test_what_is_no_whole_path_is_refused(text):
    with pytest.raises(UsageError):
        typed_folder(text)


@pytest.mark.gate
async def test_a_folder_is_added_once_and_never_takes_the_name_of_another(tmp_path, user):
    fill(user, "Pictures/2026/a", "Documents/b", "old/Pictures/c", "Pictures/raw/d")
    (user / "Pictures/.capsaignore").write_text("raw\n")
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        (user / "link").symlink_to("Pictures")
        stored_paths = [await add_backup(ann, path) for path in ("~/Pictures", "~/link", "~/old/Pictures")]
        assert stored_paths == ["Pictures", "Pictures", "Pictures (ann)"]
        assert await add_backup(await house.recover("laptop"), "~/Pictures") == "Pictures (laptop)"
        for path, why in ((ann.home.root, "cannot be"), ("~/x", "cannot be")):
            with pytest.raises(CapsaError, match=why):
                await add_backup(ann, str(path))
        found = await list_local_backups(ann)
        assert (found.offered, found.folders[0].state) == ((str(user / "Documents"),), "waiting")
        assert "at least 30 days" in found.keeps

        await stop_backup(ann, "Pictures")
        with pytest.raises(NotFoundError):
            back_up_soon(ann.home.root, "Pictures")
        await add_backup(ann, "~/Pictures")
        await backup(ann, user / "Pictures", None, {})
        first = (await list_local_backups(ann)).folders[0]
        assert (first.state, first.files, first.schedule, first.problem) == ("idle", 2, "every hour", "")
        with pytest.raises(RefusedError, match="part of Pictures"):
            await add_backup(ann, "~/Pictures/2026")
        assert await add_backup(ann, "~/Pictures/raw") == "raw"


@pytest.mark.full
async def test_the_empty_folder_of_a_new_computer_does_not_take_the_place_of_the_lost_one(tmp_path, user):
    async with household(tmp_path) as house:
        ann = await house.connect("ann")
        await add_backup(ann, str(fill(user / "Pictures", "a")))
        await backup(ann, user / "Pictures", None, {})
        await house.lose("ann")
        shutil.rmtree(user / "Pictures")
        (user / "Pictures").mkdir()
        await replace_computer(new := await house.recover("new"), "ann")
        with pytest.raises(RefusedError, match="has not been restored"):
            await add_backup(new, "~/Pictures")
        assert [(one.key, one.state) for one in (await list_backups(new)).folders] == [("Pictures", "paused")]


@pytest.mark.gate
async def test_a_new_backup_never_fills_an_album(tmp_path, user):
    async with household(tmp_path) as house:
        await put(ann := await house.connect("ann"), fill(tmp_path / "Scans", "for all/a"))
        await publish(ann, "Scans/for all")
        assert await add_backup(ann, str(fill(user / "Scans", "for all/a", "for all/tax"))) == "Scans (ann)"
