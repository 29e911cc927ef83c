"""A home on disk: whole or absent, private, and held by one process."""

from __future__ import annotations

import errno
import json
import os
import tempfile
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from capsa.api.home.folder import DataDirectory, _find_inaccessible
from capsa.core.ids import to_base32
from capsa.core.keys import DeviceKey, OwnerKeys
from capsa.core.keystore.key_file import KdfCost, SealedKeystore
from capsa.errors import CapsaError, HomeError, HomeInUseError, LockedError, RefusedError
from capsa.platform.durable_files import sync_file
from capsa.stores.disk import SystemDisk
from tests.api.home.samples import NEW
from tests.homes import owner_keys


@pytest.mark.safety
@pytest.mark.parametrize(("mount_point_mode", "is_created"), [(0o755, False), (0o750, True)])
def test_no_keys_are_written_to_a_disk_without_permissions_that_other_users_can_reach(
    monkeypatch, mount_point_mode, is_created
):
    # The folders of pytest let no other user in.
    with tempfile.TemporaryDirectory(prefix="capsa-tests-") as folder:
        Path(folder).chmod(mount_point_mode)
        root = Path(folder, "home")
        chmod, mkdir = Path.chmod, Path.mkdir

        def make_open_folder(path, *arguments, **options):
            mkdir(path, *arguments, **options)
            chmod(path, 0o755)

        monkeypatch.setattr(Path, "chmod", lambda path, mode: chmod(path, 0o755))
        monkeypatch.setattr(Path, "mkdir", make_open_folder)

        with nullcontext() if is_created else pytest.raises(HomeError, match="no file permissions"):
            DataDirectory.create(root, NEW)

        assert (root / "keys").exists() == DataDirectory.exists(root) == is_created


def test_a_home_opens_as_it_was_made(tmp_path: Path) -> None:
    made = DataDirectory.create(tmp_path / "home", NEW)
    opened = DataDirectory.open(tmp_path / "home")
    assert opened == made and opened.name == "ann" and opened.network == NEW.network
    assert opened.node == DeviceKey(NEW.device_seed).node == opened.device().node
    assert opened.secret() == NEW.secret and opened.credentials() == NEW.credentials
    assert owner_keys(opened).owner == opened.owner == OwnerKeys.from_entropy(NEW.entropy).owner


def test_nobody_else_can_look_into_a_home(tmp_path: Path) -> None:
    DataDirectory.create(tmp_path / "home", NEW)
    for path in [tmp_path / "home", *(tmp_path / "home").rglob("*")]:
        assert path.stat().st_mode & 0o077 == 0, path


def test_secrets_stay_out_of_what_is_printed(tmp_path: Path) -> None:
    shown = repr(NEW) + repr(DataDirectory.create(tmp_path / "home", NEW))
    for secret in (NEW.secret, NEW.entropy, NEW.device_seed):
        assert repr(secret) not in shown and secret.hex() not in shown


def test_a_folder_of_other_things_keeps_its_permissions(tmp_path: Path) -> None:
    tmp_path.chmod(0o755)
    (tmp_path / "letters").mkdir()
    DataDirectory.create(tmp_path, NEW)
    assert tmp_path.stat().st_mode & 0o777 == 0o755
    assert (tmp_path / "keys").stat().st_mode & 0o777 == 0o700


def test_of_two_who_make_one_home_one_is_refused_and_no_keys_are_mixed(tmp_path: Path) -> None:
    together = threading.Barrier(4)

    def make(name: str) -> DataDirectory | RefusedError:
        together.wait()
        try:
            return DataDirectory.create(tmp_path / "home", replace(NEW, name=name, device_seed=name.encode() * 32))
        except RefusedError as error:
            return error

    with ThreadPoolExecutor(4) as pool:
        made = list(pool.map(make, "abcd"))
    [home] = [outcome for outcome in made if isinstance(outcome, DataDirectory)]
    assert DataDirectory.open(tmp_path / "home") == home and home.device().node == home.node


@pytest.mark.safety
def test_creating_a_data_directory_over_an_existing_one_is_refused(tmp_path: Path) -> None:
    DataDirectory.create(tmp_path, NEW)
    with pytest.raises(RefusedError):
        DataDirectory.create(tmp_path, replace(NEW, name="bob"))
    assert DataDirectory.open(tmp_path).name == "ann"


@pytest.mark.parametrize(
    ("name", "why"), [(os.fsdecode(b"caf\xe9"), "not UTF-8"), ("/".join(["x" * 99] * 5), "too long")]
)
def test_no_home_is_made_where_its_databases_could_not_be_opened(tmp_path: Path, name: str, why: str) -> None:
    with pytest.raises(HomeError, match=why):
        DataDirectory.create(tmp_path / name, NEW)
    assert not list(tmp_path.iterdir())


def test_a_long_path_has_room_for_the_databases(tmp_path: Path) -> None:
    root = tmp_path
    while (left := 480 - len(os.fsencode(root))) > 1:
        root /= "x" * (left - 1 if left < 200 else 100)
    DataDirectory.create(root, NEW)
    for name in ("state.db", "store/index.db"):
        SystemDisk(root).database(name, durable=True).close()


def test_an_absent_home_says_how_to_make_one(tmp_path: Path) -> None:
    with pytest.raises(HomeError, match="There is no data directory") as caught:
        DataDirectory.open(tmp_path)
    assert "capsa init" in caught.value.hint


@pytest.mark.safety
def test_an_unreadable_data_directory_raises_instead_of_looking_missing_or_empty(tmp_path, monkeypatch):
    root = tmp_path / "home"
    (root / "store").mkdir(parents=True)
    disk, read_status = SystemDisk(root), os.stat

    def refuse_contents(path, **options):
        if Path(path).parent == root:
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
        return read_status(path, **options)

    monkeypatch.setattr(os, "stat", refuse_contents)
    with pytest.raises(HomeError):
        DataDirectory.exists(root)
    with pytest.raises(PermissionError):
        disk.names("store")


def test_a_folder_that_can_be_listed_but_not_entered_is_reported_as_inaccessible(tmp_path, monkeypatch):
    (keys := tmp_path / "keys").mkdir()
    (keys / "device").touch()
    read_status = os.stat

    def refuse_contents(path, **options):
        if Path(path).parent == keys:
            raise PermissionError(errno.EACCES, os.strerror(errno.EACCES))
        return read_status(path, **options)

    with monkeypatch.context() as patch:
        patch.setattr(os, "stat", refuse_contents)
        patch.setattr("capsa.api.home.folder.may_use", lambda path, write: False)
        assert _find_inaccessible(tmp_path, ["keys"], write=False) == [keys]


def test_a_home_that_was_not_finished_is_absent(tmp_path: Path) -> None:
    """`home.json` is written last: without it, what lies there can be made again."""
    DataDirectory.create(tmp_path, NEW)
    (tmp_path / "home.json").unlink()
    DataDirectory.create(tmp_path, replace(NEW, name="bob"))
    assert DataDirectory.open(tmp_path).name == "bob"


def test_a_newer_home_is_left_to_a_newer_capsa(tmp_path: Path) -> None:
    DataDirectory.create(tmp_path, NEW)
    facts = json.loads((tmp_path / "home.json").read_text())
    (tmp_path / "home.json").write_text(json.dumps(facts | {"format": 3}))
    with pytest.raises(HomeError, match="newer"):
        DataDirectory.open(tmp_path)


@pytest.mark.parametrize(
    "content", ["", "{", "[]", "null", "{}", '{"format": "x"}', '{"format": 1, "network": 7}', "\xff"]
)
def test_a_damaged_home_says_so(tmp_path: Path, content: str) -> None:
    DataDirectory.create(tmp_path, NEW)
    (tmp_path / "home.json").write_bytes(content.encode("latin-1"))
    with pytest.raises(HomeError, match="damaged"):
        DataDirectory.open(tmp_path)


@pytest.mark.parametrize("name", ["keys/device", "keys/network", "keys/owner.json", "papers"])
@pytest.mark.parametrize("content", [b"", b"\xff\xfe", b"aaaa", b"{}", None])
def test_a_damaged_file_of_a_home_says_so(tmp_path: Path, name: str, content: bytes | None) -> None:
    home = DataDirectory.create(tmp_path, NEW)
    if content is None:
        (tmp_path / name).unlink()
    else:
        (tmp_path / name).write_bytes(content)
    read = {
        "keys/device": home.device,
        "keys/network": home.secret,
        "keys/owner.json": lambda: owner_keys(home),
        "papers": home.credentials,
    }
    with pytest.raises(CapsaError) as caught:
        read[name]()
    assert caught.value.hint


def test_a_keystore_sealed_otherwise_is_locked(tmp_path: Path) -> None:
    home = DataDirectory.create(tmp_path, NEW)
    (tmp_path / "keys" / "owner.json").write_text('{"version": 1, "kdf": "scrypt"}')
    with pytest.raises(LockedError):
        owner_keys(home)


LIGHT = KdfCost(memory_kib=8, passes=1, lanes=1)


def sealed_under(passphrase: str) -> SealedKeystore:
    owner = OwnerKeys.from_entropy(NEW.entropy).owner
    return SealedKeystore.seal(NEW.entropy, passphrase, owner=owner, salt=b"salt" * 4, hardness=LIGHT)


def test_a_home_with_a_passphrase_keeps_the_entropy_nowhere(tmp_path: Path) -> None:
    home = DataDirectory.create(tmp_path, replace(NEW, sealed=sealed_under("open sesame")))
    assert owner_keys(home, "open sesame").owner == home.owner
    for passphrase in (None, "open barley"):
        with pytest.raises(LockedError):
            owner_keys(home, passphrase)
    for path in tmp_path.rglob("*"):
        if path.is_file():
            assert NEW.entropy not in path.read_bytes() and to_base32(NEW.entropy).encode() not in path.read_bytes()


def test_a_keystore_is_replaced_whole(tmp_path: Path) -> None:
    home, after = DataDirectory.create(tmp_path, NEW), sealed_under("open sesame")
    home.replace_keystore(home.keystore(), after)
    assert home.keystore() == after
    assert [path.name for path in (tmp_path / "keys").iterdir() if path.name.startswith("owner")] == ["owner.json"]
    assert (tmp_path / "keys" / "owner.json").stat().st_mode & 0o777 == 0o600


def test_of_two_who_replace_a_keystore_one_is_refused(tmp_path: Path) -> None:
    home, first, second = DataDirectory.create(tmp_path, NEW), sealed_under("first"), sealed_under("second")
    before = home.keystore()
    home.replace_keystore(before, first)
    with pytest.raises(RefusedError):
        home.replace_keystore(before, second)
    assert home.keystore() == first


class Killed(BaseException):
    """`kill -9`: nothing runs any more that would tidy up."""


@pytest.mark.safety
@pytest.mark.parametrize(
    "failure", [OSError(errno.ENOSPC, "No space left on device"), Killed()], ids=["full", "killed"]
)
@pytest.mark.parametrize(
    ("step", "is_new"),
    [(0, False), (1, False), (2, True)],
    ids=["sync of the file", "replacement", "sync of the folder"],
)
def test_an_interrupted_passphrase_change_leaves_the_old_or_the_new_keystore(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, step: int, is_new: bool, failure: BaseException
) -> None:
    home, after = DataDirectory.create(tmp_path, NEW), sealed_under("open sesame")
    before = home.keystore()
    steps_left = iter(range(step))

    def failing(call: Callable[..., Any]) -> Callable[..., Any]:
        def attempt(*words: Any) -> Any:
            if next(steps_left, None) is None:
                raise failure
            return call(*words)

        return attempt

    with monkeypatch.context() as patch:
        patch.setattr("capsa.stores.ownership.sync_file", failing(sync_file))
        patch.setattr(os, "fsync", failing(os.fsync))
        patch.setattr(Path, "replace", failing(Path.replace))
        with pytest.raises(type(failure)):
            home.replace_keystore(before, after)
    assert home.keystore() == (after if is_new else before)
    home.replace_keystore(home.keystore(), after)
    assert home.keystore() == after
    assert not list((tmp_path / "keys").glob("*.new"))


@pytest.mark.parametrize("name", ["owner.json.new", "owner.new"])  # as earlier versions named it
def test_what_a_killed_replacement_left_goes_with_the_next_start(tmp_path: Path, name: str) -> None:
    home = DataDirectory.create(tmp_path, NEW)
    draft = tmp_path / "keys" / name
    draft.write_bytes(home.keystore().encode())
    with home.locked():
        assert not draft.exists()
    assert owner_keys(home).owner == home.owner


def test_another_owners_keystore_is_not_taken(tmp_path: Path) -> None:
    home = DataDirectory.create(tmp_path / "a", NEW)
    DataDirectory.create(tmp_path / "b", replace(NEW, entropy=b"x" * 32))
    (tmp_path / "b" / "keys" / "owner.json").replace(tmp_path / "a" / "keys" / "owner.json")
    with pytest.raises(HomeError, match="another owner"):
        owner_keys(home)


def test_one_process_holds_a_home(tmp_path: Path) -> None:
    home = DataDirectory.create(tmp_path, NEW)
    with home.locked():
        with pytest.raises(HomeInUseError) as caught, home.locked():
            pass
        assert caught.value.kind == "home_in_use"
    with home.locked():
        pass


def test_a_disk_that_cannot_lock_files_is_named_as_the_reason(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As some network disks: flock(2) fails with ENOLCK."""

    def refuse(*_: int) -> None:
        raise OSError(errno.ENOLCK, os.strerror(errno.ENOLCK))

    home = DataDirectory.create(tmp_path, NEW)
    monkeypatch.setattr("fcntl.flock", refuse)
    with pytest.raises(HomeError, match="cannot lock files"), home.locked():
        pytest.fail("it was not locked")
