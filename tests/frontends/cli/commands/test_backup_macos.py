"""Extended attributes and the mount table of macOS, against fakes of getxattr(2), acl(3) and getfsstat(2)."""

from __future__ import annotations

import ctypes
import errno
import importlib
import os
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from capsa.api.files.sources import make_sources
from capsa.platform import extended, source_files
from capsa.platform.machine import fuse, mounts
from tests.frontends.cli.commands.backing import ann, read

__all__ = ["ann"]
pytestmark = pytest.mark.gate

DARWIN = SimpleNamespace(platform="darwin")
TAGS, FORK, INFO = "com.apple.metadata:_kMDItemUserTags", "com.apple.ResourceFork", "com.apple.FinderInfo"
QUARANTINE, PROVENANCE, ROOTLESS = "com.apple.quarantine", "com.apple.provenance", "com.apple.rootless"
OWN = {TAGS: b"bplist00Red", FORK: b"fork" * 100, INFO: b"TEXTttxt".ljust(32, b"\0"), "user.odd": b""}
STANDARD_ACL = b"group:ABCDEFAB-CDEF-ABCD-EFAB-CDEF0000000C:everyone:12:deny:delete\n"
GUEST_ACL = b"user:FFFFEEEE-DDDD-CCCC-BBBB-AAAA000000C9:Guest:201:deny:read\n"
NOFOLLOW = 1


def status(target):
    return os.fstat(target) if isinstance(target, int) else os.lstat(target)


class Mac:
    """Keeps attributes and ACLs by inode. As on macOS 13 and later, every file has a provenance."""

    def __init__(self):
        self.files, self.acls, self.allocated = {}, {}, {}
        self.stamp, self.inherited = {PROVENANCE: b"\1\2"}, None

    def of(self, target):
        return self.files.setdefault(status(target).st_ino, dict(self.stamp))

    def xattr(self, target, options):
        assert options == (0 if isinstance(target, int) else NOFOLLOW)
        values = self.of(target)

        def check(name, *, exists):
            if name in (PROVENANCE, ROOTLESS):
                raise OSError(errno.EPERM, "Operation not permitted")
            if exists and name not in values:
                raise OSError(errno.ENODATA, "Attribute not found")
            return name

        def write(name, value):
            name = check(name.decode(), exists=False)
            values[name] = value + values.get(name, b"")[len(value) :] if name == FORK else value
            if name == FORK:
                os.utime(target)

        return SimpleNamespace(
            list=lambda: list(values),
            get=lambda name: values[check(name.decode(), exists=True)],
            set=write,
            remove=lambda name: values.pop(check(name.decode(), exists=True)),
        )

    def allocate(self, text):
        buffer = ctypes.create_string_buffer(text)
        self.allocated[ctypes.addressof(buffer)] = buffer
        return ctypes.addressof(buffer)

    def acl_get_fd_np(self, target, kind):
        entries = self.acls.get(status(target).st_ino, self.inherited)
        return self.allocate(entries) if entries else None

    acl_get_link_np = acl_get_fd_np

    def acl_to_text(self, acl, size):
        return self.allocate(b"!#acl 1\n" + self.allocated[acl].value)

    def acl_free(self, address):
        del self.allocated[address]


@pytest.fixture
def mac(monkeypatch):
    fake = Mac()
    library = SimpleNamespace(xattr=fake.xattr, XATTR_NOFOLLOW=NOFOLLOW)
    monkeypatch.setitem(sys.modules, "xattr", library)
    module = importlib.import_module("capsa.platform.macos.extended")
    monkeypatch.setattr(module, "xattr", library)
    monkeypatch.setattr(module, "_libc", lambda: fake)
    monkeypatch.setattr(extended, "sys", DARWIN)
    yield fake
    assert not fake.allocated


def test_attributes_go_from_macos_to_linux_and_back(ann, mac, monkeypatch):
    mac.of(ann.docs / "a").update(OWN | {QUARANTINE: b"0081;Safari", ROOTLESS: b"", "com.apple.decmpfs": b"fpmc"})
    mac.of(ann.docs / "sub")[TAGS] = b"Blue"
    mac.acls[status(ann.docs).st_ino] = STANDARD_ACL
    assert "stored without" not in ann("backup", "docs").stderr
    monkeypatch.setattr(extended, "sys", sys)
    assert not ann.restore("docs", "-o", "linux")["lacking"]
    assert os.getxattr("linux/docs/a", f"user.{TAGS}") == OWN[TAGS]
    ann("backup", "linux")
    monkeypatch.setattr(extended, "sys", DARWIN)
    assert not ann.restore("linux", "-o", "back")["lacking"]
    assert mac.of("back/linux/docs/a") == OWN | mac.stamp | {QUARANTINE: b"0081;Safari"}
    assert mac.of("back/linux/docs/sub") == mac.stamp | {TAGS: b"Blue"}
    assert status("back/linux/docs/a").st_mtime_ns == status("docs/a").st_mtime_ns


def test_what_macos_sets_on_restored_files_stays_and_is_no_failure(ann, mac):
    mac.of(ann.docs / "a")[QUARANTINE] = b"0081;Safari"
    ann.backup()
    mac.stamp = {PROVENANCE: b"other", QUARANTINE: b"0082;Terminal"}
    assert not ann.restore("docs", "-o", "out")["lacking"]
    assert mac.of("out/docs/a") == mac.of("out/docs/b") == mac.stamp


def test_a_longer_resource_fork_is_replaced_as_a_whole(tmp_path, mac):
    mac.of(tmp_path)[FORK] = b"a long fork"
    assert extended.set_extended(str(tmp_path), f"user.{FORK}".encode(), b"short")
    assert mac.of(tmp_path)[FORK] == b"short"


def test_a_large_fork_and_an_acl_are_reported_by_the_backup_and_the_restore(ann, mac):
    mac.of(ann.docs / "a").update({FORK: bytes(8000), TAGS: b"Red"})
    mac.acls[status(ann.docs / "b").st_ino] = STANDARD_ACL + GUEST_ACL
    said = ann("backup", "docs", code=1).stderr
    assert f"docs/a is stored without user.{FORK}." in said and "docs/b is stored without its ACL." in said
    assert ann.restore("docs", "-o", "out")["lacking"] == {f"user.{FORK}": 1, "ACL": 1}
    assert (mac.of("out/docs/a")[TAGS], status("out/docs/b").st_mode & 0o077) == (b"Red", 0)
    assert read("out/docs") == read("docs")


def test_an_inherited_acl_is_reported(ann, mac):
    ann.backup()
    mac.inherited = GUEST_ACL
    assert set(ann.restore("docs", "-o", "out")["lacking"]) == {"absence of an ACL"}


def test_attributes_of_the_linux_kernel_are_refused_and_not_shown_in_a_mount(tmp_path, mac):
    for name in (b"system.posix_acl_access", b"security.selinux", b"user.com.apple.decmpfs"):
        assert not extended.set_extended(str(tmp_path), name, b"value")
    assert mac.of(tmp_path) == mac.stamp
    assert extended.as_native({b"user.a": b"1", b"security.selinux": b"2"}) == {b"a": b"1"}


@pytest.fixture
def table(monkeypatch):
    rows = [("/dev/disk3s1s1", "/", "apfs", "ro")]
    monkeypatch.setitem(sys.modules, "psutil", SimpleNamespace(disk_partitions=lambda all: rows if all else rows[:1]))  # noqa: A006
    monkeypatch.setitem(
        sys.modules, "fcntl", SimpleNamespace(F_GETPATH=50, fcntl=lambda number, _, buffer: path_of(number) + buffer)
    )
    monkeypatch.setattr(mounts, "sys", DARWIN)
    return rows


def path_of(descriptor):
    return bytes(Path(f"/proc/self/fd/{descriptor}").readlink())


@pytest.mark.parametrize("above", ["", "/System/Volumes/Data"])
def test_only_the_own_mounts_in_a_folder_are_asked_and_they_are_not_entered(tmp_path, table, monkeypatch, above):
    own, dead, real_stat = f"{above}{tmp_path}/docs/capsa", f"{tmp_path}/docs/dead", Path.stat
    hanging = [("capsa", f"{tmp_path}/docs2", "macfuse", ""), ("//nas/x", f"{tmp_path}/docs/nas", "smbfs", "")]
    table += [("capsa", own, "macfuse", "ro"), ("capsa", dead, "macfuse", "ro"), *hanging]

    def stat(path, **options):
        assert str(path) not in [row[1] for row in hanging]
        if str(path) == dead:
            raise OSError(errno.ENXIO, "Device not configured")
        return SimpleNamespace(st_dev=77) if str(path) == own else real_stat(path, **options)

    (tmp_path / "docs").mkdir()
    (tmp_path / "link").symlink_to("docs")
    monkeypatch.setattr(Path, "stat", stat)
    scan_limits = make_sources([str(tmp_path / "link")], None, homes=[]).scan_limits_of(tmp_path / "link")
    assert [scan_limits.reason(SimpleNamespace(st_dev=device, st_ino=1)) for device in (77, 78)] == ["stored", None]
    assert mounts.name_file_systems()[f"{tmp_path}/docs/nas"] == "smbfs //nas/x /"


def test_holes_are_not_trusted(tmp_path, monkeypatch):
    monkeypatch.setattr(source_files, "sys", DARWIN)
    with (tmp_path / "file").open("wb") as file:
        file.truncate(1 << 20)
        assert source_files.find_data(file.fileno(), 0, 1 << 20) == 0


def test_a_refused_mount_names_the_system_extension(monkeypatch):
    assert "macFUSE" not in fuse.refusal_hint()
    monkeypatch.setattr(fuse, "sys", DARWIN)
    assert "macFUSE's system extension" in fuse.refusal_hint()
