"""The limit that FAT32 sets for a target, and the messages about it.

A folder on FAT32 has at most 65,536 directory entries. A file takes one entry, and one more for every 13 characters of
its name. The name of an object takes seven entries, so a computer's folder of objects holds 9,362 of them, however
small they are. A full object has 14 to 16 MiB. Parity does not lower the limit, because it has its own folder.
"""

from __future__ import annotations

from typing import Final

from capsa.core.text.quantities import show_size

FAT32_CAPACITY: Final = 130 * 10**9
"""The size in bytes of one computer's backups at which a FAT32 disk may refuse further files."""
FOLDER_IS_FULL: Final = "is full although it has free space, because FAT32 limits the number of files in a folder."
"""The error message, to follow the target's name, for an update that hit FAT32's limit of files in a folder."""
USE_EXFAT: Final = (
    "Use a disk that is formatted as exFAT. Formatting erases a disk, so copy its files elsewhere first, including "
    "the folder capsa-target, and copy them back afterwards."
)


def warn_of_fat32(name: str, *, disk_size: int, stored: int) -> tuple[str, ...]:
    """Warn of a FAT32 disk that is larger than capsa can use; `stored` is the bytes that are to be copied there now.

    The size of the disk decides, and not only the size of the data: a disk is usually added before any folder has been
    read, and formatting it is easy only while it is empty.
    """
    if disk_size <= FAT32_CAPACITY:
        return ()
    limit = f"{name} is formatted as FAT32, so capsa can use only 130 to 150 GB of its {show_size(disk_size)}"
    already = f", and your backups take {show_size(stored)} already" if stored > FAT32_CAPACITY else ""
    return (f"{limit}{already}. {USE_EXFAT}",)
