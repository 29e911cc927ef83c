"""Generate and change folders with all that a POSIX file system allows."""

from __future__ import annotations

import os
import random
import stat

from tests.core.files.sample_attributes import acl
from tests.restores.oracle import paths_in

PATH_SIZE_MAX = 4095
NAMES = [
    *(b"a", b"A", b"a-b", b"a.b", b"b", b" ", b"-rf", b"...", b"*", b"[x]", b"back\\slash", b"\\xff", b"CON", b"a:b"),
    *(b"line\nbreak", b"Icon\r", b"\x7f", b"caf\xe9", b"\xff\xfe", b"\xed\xa0\x80", b"e\xcc\x81\xff", b"~", b"@Ann"),
    *(b"n" * 255, b"\xff" * 255, b".capsa-snapshots", b"~long-path-" + b"0" * 32),
    *map(
        str.encode, ("\u00e9", "e\u0301", "\u212b", "\u00c5", "A\u030a", "\u1112\u1161\u11ab", "\U0010fe80", "\u202e")
    ),
    *map(str.encode, ("\u6587" * 85, "e\u0301" * 85, "\u0958" * 85)),
]
ESCAPED = [*map(str.encode, ("10\uf03a30", "..\uf05c..\uf05cx", "au\uf078.c", "dot\uf02e", "Icon\uf00d", "caf\uefe9"))]
TARGETS = [b"a/", b"./a", b"a//b", b"a/./b/../", b".", b"..", b"/nowhere/", b"//nowhere", b"../../x", b"t" * 4095]
TIMES_NS = [0, 1, -1, -86_400 * 10**9, 2**31 * 10**9, 4_102_444_800_123_456_789]
FIXED = 4
"""Files that no change touches, so that a folder never looks like a disk that is not mounted."""


def remove(path):
    for inner in reversed(paths_in(path)):
        if os.name == "nt":  # which removes no read-only file
            os.chmod(inner, 0o600)
        (os.rmdir if stat.S_ISDIR(os.lstat(inner).st_mode) else os.unlink)(inner)


class Tree:
    """A folder of the user `owner`. Unless it may have `closed` entries, that user can read all of it."""

    names = NAMES

    def __init__(self, top: bytes, rng: random.Random, owner: tuple[int, int], *, closed: bool):
        self.top, self._rng, self._owner, self._closed = top, rng, owner, closed
        self._is_root = not owner[0]
        self._fixed = [b"%b/fixed %d" % (top, number) for number in range(FIXED)]

    def plant(self):
        os.mkdir(self.top)
        for path in self._fixed:
            self._write(path, path[-7:])
        for path in (self.top, *self._fixed):
            self._give(path, self._owner)
        for _ in range(self._rng.randint(3, 16)):
            self._add()
        self.change()

    def change(self):
        changes = [self._retype, self._rename, self._respell, self._link, self._unlink, self._merge, self._edit]
        changes += [self._retype, self._dress, self._dress, remove]
        for _ in range(self._rng.randint(1, 8)):
            paths = [path for path in paths_in(self.top)[1:] if path not in self._fixed]
            shallow = [path for path in paths if path.count(b"/") - self.top.count(b"/") < 4]
            if paths and self._rng.random() < 0.8:
                self._rng.choice(changes)(self._rng.choice(self._rng.choice((paths, shallow))))
            else:
                self._add()
        if self._rng.random() < 0.3:
            self._dress(self.top)

    # --- new entries

    def _free_path(self):
        rng, folders = self._rng, self._of_type(stat.S_IFDIR)
        while True:
            name = rng.choice(self.names) if rng.random() < 0.85 else self._any_name()
            folder = rng.choice((rng.choice(folders), rng.choice(folders), folders[-1], self.top))
            path = folder + b"/" + name.replace(b"/", b"_").replace(b"\0", b"_")
            if len(path) <= PATH_SIZE_MAX and not os.path.lexists(path):
                return path

    def _any_name(self):
        return self._rng.randbytes(self._rng.randint(3, 40))

    def _give(self, path, owner):
        os.lchown(path, *owner)

    def _of_type(self, kind):
        return [path for path in paths_in(self.top) if self._type(path) == kind and path not in self._fixed]

    def _type(self, path):
        return stat.S_IFMT(os.lstat(path).st_mode)

    def _add(self):
        path, rng = self._free_path(), self._rng
        if rng.random() < 0.04:  # a long path: near the limit of keys, or of the system
            size = rng.choice((len(self.top) + rng.randint(940, 1040), 1500, PATH_SIZE_MAX))
            while len(path) + 1 < size:
                self._make(path, stat.S_IFDIR)
                path += (
                    b"/" + (rng.choice((b"d", "e\u0301".encode())) * rng.choice((9, 85, 85)))[: size - len(path) - 1]
                )
        self._make(path)

    def _make(self, path, kind=None):
        rng = self._rng
        kinds = [*[stat.S_IFREG] * 5, *[stat.S_IFDIR] * 4, stat.S_IFLNK, stat.S_IFLNK, stat.S_IFIFO, stat.S_IFSOCK]
        kind = kind or rng.choice(kinds + [stat.S_IFCHR, stat.S_IFBLK] * self._is_root)
        if kind == stat.S_IFDIR:
            os.mkdir(path)
        elif kind == stat.S_IFLNK:
            os.symlink(rng.choice(rng.choice((TARGETS, NAMES))), path)
        elif kind != stat.S_IFREG:
            os.mknod(path, kind | 0o644, os.makedev(60, rng.randrange(2)))  # a number that no driver has
        elif rng.random() < 0.06:
            with open(path, "wb") as file:
                for _ in range(rng.randrange(3)):
                    os.pwrite(file.fileno(), rng.randbytes(5000), rng.randrange(9 * 2**20))
                file.truncate(9 * 2**20 + rng.choice((0, 1)))
        else:
            self._write(path, random.Random(rng.randrange(2)).randbytes(rng.choice((0, 1, 1, 5000, 70_000))))
        self._give(path, self._owner)
        if rng.random() < 0.5:
            self._dress(path)

    def _write(self, path, content):
        with open(path, "wb") as file:
            file.write(content)

    # --- changes

    def _dress(self, path):
        rng, kind = self._rng, self._type(path)
        if self._is_root and rng.random() < 0.3:
            os.lchown(path, rng.choice((0, 4321, 65534)), rng.choice((0, 4322)))
        if kind in (stat.S_IFREG, stat.S_IFDIR) and rng.random() < 0.5:
            self._set_attribute(path, kind)
        if kind != stat.S_IFLNK:
            least = 0 if self._closed and path != self.top else 0o500 if kind == stat.S_IFDIR else 0o400
            mode = rng.choice((rng.randrange(0o10000), rng.randrange(0o10000), 0o1700, 0o555, 0o755))
            os.chmod(path, mode | least | (0o700 if os.geteuid() else 0))  # only root can go on in any folder
        if rng.random() < 0.4:
            os.utime(path, ns=(0, rng.choice(TIMES_NS)), follow_symlinks=False)

    def _set_attribute(self, path, kind):
        rng = self._rng
        values = {"user.tag": rng.randbytes(rng.choice((0, 3, 500))), "user.a=b": b"1"}
        values["system.posix_acl_access"] = acl(4, 6, 0, users=[(4321, rng.randrange(8))])
        if kind == stat.S_IFDIR and not os.geteuid():
            values["system.posix_acl_default"] = acl(5, 7, 0, users=[(4321, 5)])
        if self._is_root:
            values["trusted.note"] = b"note"
        if (name := rng.choice(sorted(values))) in os.listxattr(path) and rng.random() < 0.7:
            os.removexattr(path, name)
        else:
            os.setxattr(path, name, values[name])

    def _retype(self, path):
        remove(path)
        self._make(path)
        if self._type(path) == stat.S_IFDIR and len(path) + 2 <= PATH_SIZE_MAX and self._rng.random() < 0.7:
            self._make(path + b"/a")

    def _rename(self, path, new=None):
        new = new or self._free_path()
        fits = max(map(len, paths_in(path))) - len(path) + len(new) <= PATH_SIZE_MAX
        if fits and not new.startswith(path + b"/") and not os.path.lexists(new):
            os.rename(path, new)

    def _respell(self, path):
        """Give it one of two names that have the same normal form."""
        self._rename(path, os.path.dirname(path) + self._rng.choice(("/\u00e9", "/e\u0301")).encode())

    def _link(self, path):
        if self._type(path) != stat.S_IFDIR:
            self._hard_link(path, self._free_path())

    def _hard_link(self, path, new):
        os.link(path, new, follow_symlinks=False)

    def _unlink(self, path):
        """Replace a file by a copy, which breaks its hard links."""
        if self._type(path) == stat.S_IFREG and (status := os.lstat(path)).st_size < 2**20:
            with open(path, "rb") as file:
                content = file.read()
            remove(path)
            self._write(path, content)
            self._give(path, (status.st_uid, status.st_gid))
            os.chmod(path, status.st_mode)
            os.utime(path, ns=(0, status.st_mtime_ns))

    def _merge(self, path):
        """Make it a hard link of another entry of its size, as programs do that remove duplicates."""
        alike = [one for one in self._of_type(self._type(path)) if os.lstat(one).st_size == os.lstat(path).st_size]
        if self._type(path) != stat.S_IFDIR and (other := self._rng.choice(alike)) != path:
            remove(path)
            self._hard_link(other, path)

    def _edit(self, path):
        """Change its first byte, maybe so that neither size nor time tells."""
        if self._type(path) == stat.S_IFREG:
            time = os.lstat(path).st_mtime_ns
            with open(path, "r+b") as file:
                file.write(self._rng.randbytes(1))
            if self._rng.random() < 0.5:
                os.utime(path, ns=(0, time))


class WindowsTree(Tree):
    """A folder with only what Windows can hold: files, folders, hard links, times and the read-only attribute.

    Its names include escaped ones, which a backup on Windows stores in their original form.
    """

    names = (
        *(
            b"a",
            b"A",
            b"a-b",
            b"a.b",
            b"b",
            b" a",
            b"-rf",
            b"...a",
            b"[x]",
            b"~",
            b"@Ann",
            b"100%3A",
            b"null",
            b"n" * 255,
        ),
        *map(str.encode, ("\u00e9", "e\u0301", "\u6587" * 85, "\u4f55\uff1f", "\U0001f600", "\uf0b7", "\uf02e")),
        *ESCAPED,
    )

    def _any_name(self):
        return self._rng.randbytes(self._rng.randint(3, 20)).hex().encode()

    def _give(self, path, owner):
        if os.name != "nt":
            super()._give(path, owner)

    def _hard_link(self, path, new):
        os.link(path, new)

    def _make(self, path, kind=None):
        rng = self._rng
        if (kind or rng.choice((stat.S_IFREG, stat.S_IFDIR))) == stat.S_IFDIR:
            os.mkdir(path)
        else:
            size = rng.choice((0, 1, 1, 5000, 70_000, 70_000, 5_000_000))
            self._write(path, b"\r\n\x1a\n"[:size] + random.Random(rng.randrange(2)).randbytes(size))
        self._give(path, self._owner)
        if rng.random() < 0.5:
            self._dress(path)

    def _dress(self, path):
        if self._rng.random() < 0.4:
            os.utime(path, ns=(0, self._rng.choice((0, 100, 2**31 * 10**9, 4_102_444_800_123_456_700))))
        if self._type(path) == stat.S_IFREG:
            os.chmod(path, self._rng.choice((0o400, 0o600)))

    def _edit(self, path):
        mode = os.lstat(path).st_mode
        os.chmod(path, mode | stat.S_IWUSR)
        super()._edit(path)
        os.chmod(path, mode)
