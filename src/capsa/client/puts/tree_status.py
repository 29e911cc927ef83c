"""Sum up the statuses of all that a walk through a folder would find, several times as fast as that. Synchronous."""

from __future__ import annotations

import os
import stat
import struct

from blake3 import blake3
from msgspec import Struct, field

from capsa.client.files.disk_paths import part_of
from capsa.client.puts.exclusions import IGNORE_FILE, NO_RULES, Rules
from capsa.client.puts.mounts import Borders
from capsa.client.puts.walk import Skipped, find_tag, open_folder, reason_to_skip
from capsa.core.files.filenames import plain
from capsa.core.files.names import SEPARATOR
from capsa.errors import CapsaError

_STATUS = struct.Struct("<IQQQqq")


class TreeStatus(Struct):
    """A `digest` that any change alters, the `size` of all files, their latest time, and what is `skipped`."""

    digest: bytes = b""
    size: int = 0
    newest_ns: int = 0
    skipped: list[Skipped] = field(default_factory=list)


def read_tree_status(folder: str, prefix: str, rules: Rules, borders: Borders) -> TreeStatus | None:
    """Return the status of a tree, with arguments as for `walk`; None if any of it cannot be read.

    The change time stands for owners, permissions and extended attributes.
    """
    tree, digest = TreeStatus(), blake3()
    ahead = [(folder, "", rules)]
    try:
        while ahead:
            path, within, above = ahead.pop()
            with open_folder(path, above, plain(within), follow=not within) as listing:
                entries, here, status = listing
                if within and (tag := find_tag(path, entries, borders.tags)):
                    tree.skipped.append(Skipped(f"{prefix}{SEPARATOR}{within}", tag.reason))
                    entries, here = {tag.name: entries[tag.name]}, NO_RULES
                found = {".": status}
                for name, entry in sorted(entries.items()):
                    inside = f"{within}{SEPARATOR}{part_of(name)}" if within else part_of(name)
                    is_folder = entry.is_dir(follow_symlinks=False)
                    if here.has_patterns and here.exclude(plain(inside), is_folder=is_folder) and name != IGNORE_FILE:
                        continue
                    if (what := reason_to_skip(name, status := entry.stat(follow_symlinks=False), borders)) is not None:
                        tree.skipped.append(Skipped(f"{prefix}{SEPARATOR}{inside}", what))
                    elif is_folder:
                        ahead.append((os.path.join(path, name), inside, here))  # noqa: PTH118 - a tenth of the time
                    else:
                        found[name] = status
            digest.update(os.fsencode("\0".join((within, *found, "\0"))))
            digest.update(b"".join([_packed(one) for one in found.values()]))
            tree.size += sum(one.st_size for one in found.values() if stat.S_ISREG(one.st_mode))
            tree.newest_ns = max(tree.newest_ns, *(max(one.st_mtime_ns, one.st_ctime_ns) for one in found.values()))
    except (OSError, CapsaError, struct.error):
        return None
    tree.digest = digest.update(ascii(tree.skipped).encode()).digest()
    return tree


def _packed(one: os.stat_result) -> bytes:
    return _STATUS.pack(one.st_mode, one.st_size, one.st_ino, one.st_dev, one.st_mtime_ns, one.st_ctime_ns)
