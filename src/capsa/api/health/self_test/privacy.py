"""Self-test checks for user accounts, file ownership and private permissions."""

from __future__ import annotations

import os
from pathlib import Path

from capsa.api.health.self_test.assertions import raises
from capsa.platform import privacy


def check_new_files_and_folders_are_private_and_belong_to_the_current_user(place: Path) -> None:
    folder, files = place / "folder", (place / "key", place / "folder" / "key")
    privacy.create_private_folder(folder)
    for file in files:
        descriptor = privacy.create_private_file(file)
        os.write(descriptor, b"a\n\x1a")
        privacy.give_to_folder_owner(descriptor, file.parent)
        os.close(descriptor)
        assert file.read_bytes() == b"a\n\x1a" and privacy.keeps_permissions(file)
        assert not privacy.is_readable_by_others(file) and privacy.how_to_make_private(file)
    for path in (folder, *files):
        assert privacy.is_private(path) and privacy.may_use(path, write=True)
        assert privacy.owner_of(path) == privacy.current_user()
        for create in (privacy.create_private_file, privacy.create_private_folder):
            with raises(FileExistsError):
                create(path)


def check_existing_files_and_folders_can_be_made_private(place: Path) -> None:
    (place / "folder").mkdir()
    (place / "folder" / "file").write_bytes(b"text")
    for path in (place / "folder", place / "folder" / "file"):
        privacy.make_private(path)
        assert privacy.is_private(path)
    assert (place / "folder" / "file").read_bytes() == b"text"


def check_a_missing_file_is_neither_usable_nor_private(place: Path) -> None:
    assert not privacy.may_use(place / "missing")
    for function in (privacy.is_private, privacy.make_private, privacy.owner_of):
        with raises(FileNotFoundError):
            function(place / "missing")


def check_the_current_user_has_a_name(place: Path) -> None:
    assert privacy.user_name() == privacy.user_name(privacy.current_user()) != ""
    assert privacy.is_root() == (str(privacy.current_user()) == "0")
