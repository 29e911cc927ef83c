"""Restore the owners, permissions and extended attributes of files, as far as the user is allowed to.

No file ends up accessible to more users than the original was. This code blocks, and runs in a worker thread.
"""

from __future__ import annotations

import stat
from typing import Final

from msgspec import Struct, field

from capsa.client.files.accounts import Accounts
from capsa.client.files.disk_paths import as_text
from capsa.core.files.attributes import (
    ACCESS_ACL,
    DEFAULT_ACL,
    NO_OWNER,
    Account,
    Attributes,
    Tag,
    is_acl,
    is_privileged,
    renumbered,
    without_acl,
    without_group,
)
from capsa.core.files.pages import MODE_MAX
from capsa.platform.accounts import HAS_OWNERS, own_account
from capsa.platform.extended import MACOS_ACL, Target, get_extended, list_extended, set_extended
from capsa.platform.folders import set_mode, set_owner, set_time
from capsa.platform.status import Status, read_status

PRIVILEGED: Final = " (needs --privileged)"
_SET_ID: Final = stat.S_ISUID | stat.S_ISGID
_REMOVED: Final = (b"user.", b"system.posix_acl_")
_REMOVED_PRIVILEGED: Final = (*_REMOVED, b"trusted.", b"security.capability")
"""The prefixes of the extended attributes that a privileged restore removes if the stored file lacked them.

Other attributes, such as SELinux labels, are left to the system.
"""


class AttributeRules(Struct, frozen=True):
    """The options for restoring owners, permissions and extended attributes."""

    numeric_ids: bool = False
    """Whether owners are restored by their stored numeric ids instead of their names."""
    privileged: bool = False
    """Whether to restore attributes that grant privileges, such as setuid bits and capabilities."""
    accounts: Accounts = field(default_factory=Accounts)
    user: int = field(default_factory=own_account)
    """The number of the user who restores."""

    def number_of(self, tag: Tag, account: Account) -> int | None:
        """Return the number that a user or group has here; None if it has none."""
        return account.number if self.numeric_ids else self.accounts.number_of(tag, account)


class FileMetadata(Struct):
    """The metadata to apply to one restored file."""

    mtime_ns: int
    mode: int
    attributes: Attributes | None = None
    """The stored owner, permissions and extended attributes. If present, they take precedence over `mode`."""
    rules: AttributeRules | None = None
    lacking: list[str] = field(default_factory=list)
    """Descriptions of the attributes that could not be restored."""
    is_as_created: bool = False
    """Whether the file is known to have had the stored owner, mode and extended attributes from its creation."""

    @property
    def is_sparse(self) -> bool:
        """Whether the file had holes."""
        return self.attributes is not None and self.attributes.extras.sparse

    @property
    def mode_of_unnamed(self) -> int:
        """Return the mode to create an unnamed file with. Nobody can open such a file, so it may be the final mode."""
        stored, rules = self.attributes, self.rules
        if stored is None or rules is None or rules.number_of(Tag.USER, stored.user) != rules.user:
            # Start with a private mode, because the mode may be impossible to correct after the owner has changed.
            return stat.S_IRUSR | stat.S_IWUSR
        return stored.mode & MODE_MAX

    def apply_to(self, target: Target, *, permissions: bool = True) -> None:
        """Apply the metadata to a file, without following links; only its time if `permissions` is false.

        Raises `OSError`.
        """
        permissions = permissions and not self.is_as_created
        if permissions and self.attributes is not None and self.rules is not None:
            if HAS_OWNERS:
                self._set_attributes(target, self.attributes, self.rules)
            else:
                self._set_on_windows(target, self.attributes)
        elif permissions:
            set_mode(target, self.mode & MODE_MAX)
        try:
            set_time(target, self.mtime_ns)
        except PermissionError:
            # Only a file's owner may set its time, and this file belongs to another user.
            if _status(target).st_mtime_ns != self.mtime_ns:
                self.lacking.append("modification time")

    def _set_on_windows(self, target: Target, stored: Attributes) -> None:
        """Restore a file's read-only flag on Windows, and list its other attributes as not restored.

        The file inherits its permissions from the destination folder.
        """
        set_mode(target, stored.mode)
        if stored.user != NO_OWNER:
            self.lacking += [f"owner {stored.user.name or stored.user.number}"]
            self.lacking += [f"group {stored.group.name or stored.group.number}", "permissions"]
        names = (*dict(stored.extras.extended), *stored.extras.unread)
        self.lacking += dict.fromkeys("ACL" if is_acl(name) else as_text(name) for name in names)

    def _set_attributes(self, target: Target, stored: Attributes, rules: AttributeRules) -> None:
        """Restore a file's owner, extended attributes and mode.

        The owner comes first, because changing it clears setuid bits and capabilities. The mode comes last, because
        setting an ACL changes it.
        """
        found, mode = _status(target), stat.S_IMODE(stored.mode)
        user, group = rules.number_of(Tag.USER, stored.user), rules.number_of(Tag.GROUP, stored.group)
        is_same = (user, group, mode) == (found.st_uid, found.st_gid, stat.S_IMODE(found.st_mode))
        if is_same and stored.rare is None and not list_extended(target):
            self.is_as_created = True
            return
        has_user = user == found.st_uid or (user is not None and set_owner(target, user, -1))
        has_group = group == found.st_gid or (group is not None and set_owner(target, -1, group))
        had = found.st_mode if (user, group) == (found.st_uid, found.st_gid) else 0
        if mode & _SET_ID & ~had and stat.S_ISREG(found.st_mode) and not rules.privileged:
            self.lacking.append(f"setuid or setgid{PRIVILEGED}")
            mode &= ~_SET_ID
        if not has_user:
            self.lacking.append(f"owner {stored.user.name or stored.user.number}")
            mode &= ~stat.S_ISUID
        failed = self._set_extended(target, found, stored, rules, with_acl=has_group)
        if any(is_acl(name) and name != DEFAULT_ACL for name in failed):
            acl = dict(stored.extras.extended).get(ACCESS_ACL)
            is_gone = acl is not None and get_extended(target, ACCESS_ACL) is None
            mode = without_acl(mode, acl) if acl and is_gone else mode & ~0o077
        if not has_group:
            self.lacking.append(f"group {stored.group.name or stored.group.number}")
            mode = without_group(mode)
        if not stat.S_ISLNK(found.st_mode):
            set_mode(target, mode)
            if stat.S_IMODE(_status(target).st_mode) != mode:
                self.lacking.append("permissions")

    def _set_extended(
        self, target: Target, found: Status, stored: Attributes, rules: AttributeRules, *, with_acl: bool
    ) -> list[bytes]:
        """Set the stored extended attributes, and remove others, such as an inherited ACL; return those that fail."""
        extras, present = stored.extras, list_extended(target)
        if not (present or extras.extended or extras.unread):
            return []
        named = {Tag.USER: extras.users, Tag.GROUP: extras.groups}

        def number_of(tag: Tag, number: int) -> int | None:
            return rules.number_of(tag, next((one for one in named[tag] if one.number == number), Account(number, "")))

        removed = _REMOVED_PRIVILEGED if rules.privileged else _REMOVED
        wanted: dict[bytes, bytes | None] = {
            name: None for name in present if name.startswith(removed) and name not in extras.unread
        }
        failed, known = list(extras.unread), {*wanted, *extras.unread, *dict(extras.extended)}
        staying = [name for name in present if name.startswith(_REMOVED_PRIVILEGED) and name not in known]
        self.lacking += [f"absence of {as_text(name)}{PRIVILEGED}" for name in staying]
        # Such an ACL was inherited from the folder, or was added after the backup.
        if MACOS_ACL in present and MACOS_ACL not in known:
            self.lacking.append("absence of an ACL")
        for name, value in extras.extended:
            if name in (ACCESS_ACL, DEFAULT_ACL):
                wanted[name] = renumbered(value, number_of) if with_acl else None
                failed += [name] if wanted[name] is None else []
            elif rules.privileged or not is_privileged(name):
                wanted[name] = value
            elif get_extended(target, name) != value:
                self.lacking.append(f"{as_text(name)}{PRIVILEGED}")
        changed = [name for name, new in wanted.items() if new != get_extended(target, name)]
        # Changing an attribute in the `user.` namespace requires write permission on the file.
        if changed and not found.st_mode & stat.S_IWUSR:
            set_mode(target, stat.S_IMODE(found.st_mode) & MODE_MAX | stat.S_IWUSR)
        failed += [name for name in sorted(changed, key=is_acl) if not set_extended(target, name, wanted[name])]
        self.lacking += dict.fromkeys("ACL" if is_acl(name) else as_text(name) for name in failed)
        return failed


def _status(target: Target) -> Status:
    return read_status(target, follow=False)
