"""Users, owners and access control lists (ACLs) on Windows. A user is a security identifier (SID) in its text form."""

from __future__ import annotations

import sys

assert sys.platform == "win32"

import ctypes
import os
import struct
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from ctypes import byref
from ctypes.wintypes import BOOL, DWORD, HANDLE, LPCWSTR, LPVOID, LPWSTR
from pathlib import Path
from typing import Final

from capsa.platform.windows import handles, space
from capsa.platform.windows.bindings import check, close_handle, declare, descriptor_for, error_of, kernel32

_ADMINISTRATORS: Final = "S-1-5-32-544"
_EVERYONE: Final = "S-1-1-0"
_TRUSTED: Final = frozenset({_ADMINISTRATORS, "S-1-5-18", "S-1-3-0", "S-1-3-4"})
"""The SIDs that may have access to a private file: Administrators, SYSTEM, CREATOR OWNER and OWNER RIGHTS."""
_CURRENT_PROCESS: Final = -1
_TOKEN_QUERY: Final = 0x8
_TOKEN_USER: Final = 1
_SE_FILE_OBJECT: Final = 1
_SE_KERNEL_OBJECT: Final = 6
_OWNER: Final = 0x1
_DACL: Final = 0x4
_PROTECTED_DACL: Final = 0x80000000
_ACCESS_ALLOWED_TYPES: Final = (0, 9)
"""ACCESS_ALLOWED_ACE_TYPE and ACCESS_ALLOWED_CALLBACK_ACE_TYPE: the entries that grant access to files."""
_HARMLESS_RIGHTS: Final = 0x1200A0
"""SYNCHRONIZE, READ_CONTROL, FILE_READ_ATTRIBUTES and FILE_TRAVERSE, none of which reveals or changes content."""
_NAME_SIZE_MAX: Final = 512

_advapi32: Final = ctypes.WinDLL("advapi32", use_last_error=True)
_LocalFree = declare(kernel32, "LocalFree", LPVOID, LPVOID)
_OpenProcessToken = declare(_advapi32, "OpenProcessToken", BOOL, HANDLE, DWORD, LPVOID)
_GetTokenInformation = declare(_advapi32, "GetTokenInformation", BOOL, HANDLE, DWORD, LPVOID, DWORD, LPVOID)
_ConvertSidToStringSid = declare(_advapi32, "ConvertSidToStringSidW", BOOL, LPVOID, LPVOID)
_ConvertStringSidToSid = declare(_advapi32, "ConvertStringSidToSidW", BOOL, LPCWSTR, LPVOID)
_LookupAccountSid = declare(_advapi32, "LookupAccountSidW", BOOL, *[LPVOID] * 7)
_GetNamedSecurityInfo = declare(_advapi32, "GetNamedSecurityInfoW", DWORD, LPCWSTR, DWORD, DWORD, *[LPVOID] * 5)
_GetSecurityInfo = declare(_advapi32, "GetSecurityInfo", DWORD, HANDLE, DWORD, DWORD, *[LPVOID] * 5)
_SetNamedSecurityInfo = declare(_advapi32, "SetNamedSecurityInfoW", DWORD, LPCWSTR, DWORD, DWORD, *[LPVOID] * 4)
_GetSecurityDescriptorDacl = declare(_advapi32, "GetSecurityDescriptorDacl", BOOL, *[LPVOID] * 4)
_GetAce = declare(_advapi32, "GetAce", BOOL, LPVOID, DWORD, LPVOID)
_ParseSecurityDescriptor = declare(
    _advapi32, "ConvertStringSecurityDescriptorToSecurityDescriptorW", BOOL, LPCWSTR, DWORD, LPVOID, LPVOID
)


def current_user() -> str:
    """Return the user of this process."""
    token, found = HANDLE(), (LPVOID * 32)()  # TOKEN_USER begins with a pointer to the SID, which follows it
    check(_OpenProcessToken(_CURRENT_PROCESS, _TOKEN_QUERY, byref(token)))
    try:
        check(_GetTokenInformation(token, _TOKEN_USER, found, ctypes.sizeof(found), byref(DWORD())))
    finally:
        close_handle(token.value or 0)
    return _text_of(found[0] or 0)


def _text_of(sid: int) -> str:
    text = LPWSTR()
    check(_ConvertSidToStringSid(sid, byref(text)))
    try:
        return text.value or ""
    finally:
        _LocalFree(text)


def user_name(user: str) -> str:
    """Return the account name for a security identifier (SID), or the SID itself if it has no name."""
    sid, name, domain = LPVOID(), *(ctypes.create_unicode_buffer(_NAME_SIZE_MAX) for _ in range(2))
    check(_ConvertStringSidToSid(user, byref(sid)))
    is_known = _LookupAccountSid(
        None, sid, name, byref(DWORD(len(name))), domain, byref(DWORD(len(domain))), byref(DWORD())
    )
    _LocalFree(sid)
    return name.value if is_known else user


def read_security(path: str) -> tuple[str, set[str]]:
    """Return the owner of a file, and the users and groups that it, or whatever inherits from it, grants access to."""
    owner, acl, descriptor, entry = LPVOID(), LPVOID(), LPVOID(), LPVOID()
    results = (byref(owner), None, byref(acl), None, byref(descriptor))
    if code := _GetNamedSecurityInfo(handles.extended_path(path), _SE_FILE_OBJECT, _OWNER | _DACL, *results):
        raise error_of(code, path)
    try:
        admitted, index = set() if acl.value else {_EVERYONE}, 0  # Without a list, as on FAT, everyone has access.
        while acl.value and _GetAce(acl, index, byref(entry)) and entry.value:
            kind, rights = struct.unpack("<B3xI", ctypes.string_at(entry, 8))
            if kind in _ACCESS_ALLOWED_TYPES and rights & ~_HARMLESS_RIGHTS:
                admitted.add(_text_of(entry.value + 8))
            index += 1
        return _text_of(owner.value) if owner.value else _EVERYONE, admitted
    finally:
        _LocalFree(descriptor)


def owner_of(path: str) -> str:
    """Return the owner. What an elevated process creates belongs to a group, which counts as the current user."""
    owner, _ = read_security(path)
    return current_user() if owner in (_ADMINISTRATORS, _EVERYONE) else owner


def owner_of_handle(handle: int) -> str:
    """Return the owner of an open pipe, exactly as Windows reports it."""
    owner, descriptor = LPVOID(), LPVOID()
    if code := _GetSecurityInfo(handle, _SE_KERNEL_OBJECT, _OWNER, byref(owner), None, None, None, byref(descriptor)):
        raise error_of(code)
    try:
        return _text_of(owner.value) if owner.value else _EVERYONE
    finally:
        _LocalFree(descriptor)


def is_private(path: str) -> bool:
    """Whether a file's ACL grants access only to its owner, the current user, administrators and the system."""
    owner, admitted = read_security(path)
    return _EVERYONE not in admitted and admitted <= {*_TRUSTED, owner, current_user()}


def keeps_permissions(path: str) -> bool:
    """Whether the file system of a path stores access control lists."""
    return space.has_acls(path)


def may_use(path: str, *, write: bool) -> bool:
    """Whether this user may read a file, and with `write` also change it.

    The file is opened, because `os.access` ignores ACLs. A file that another program holds counts as usable.
    """
    try:
        with handles.opened(path, handles.FILE_GENERIC_READ | (handles.FILE_GENERIC_WRITE if write else 0)):
            return True
    except OSError as error:
        return error.winerror in handles.HELD_ERRORS


def _private_security(users: set[str], *, is_folder: bool) -> AbstractContextManager[LPVOID]:
    """Give a security descriptor that inherits nothing. Users are named, since an elevated one is not the owner."""
    inheritance = "OICI" if is_folder else ""
    entries = "".join(f"(A;{inheritance};FA;;;{user})" for user in ("SY", "BA", "S-1-3-4", *users))
    return parsed_security(f"D:P{entries}")


@contextmanager
def parsed_security(text: str) -> Iterator[LPVOID]:
    """Give the security descriptor for a text in Microsoft's Security Descriptor Definition Language."""
    descriptor = LPVOID()
    check(_ParseSecurityDescriptor(text, 1, byref(descriptor), None))
    try:
        yield descriptor
    finally:
        _LocalFree(descriptor)


def make_private(path: str) -> None:
    """Replace the ACL of a file or folder, to make it private to the current user.

    Windows passes the change on to the files in a folder that inherit their permissions.
    """
    with _private_security({current_user()}, is_folder=os.path.isdir(path)) as descriptor:
        acl, changed = LPVOID(), _DACL | _PROTECTED_DACL
        check(_GetSecurityDescriptorDacl(descriptor, byref(BOOL()), byref(acl), byref(BOOL())))
        if code := _SetNamedSecurityInfo(handles.extended_path(path), _SE_FILE_OBJECT, changed, None, None, acl, None):
            raise error_of(code, path)


def _user_behind(folder: Path) -> set[str]:
    """Return the user in whose private folder an administrator has created `folder`; an empty set if there is none."""
    owner, admitted = read_security(str(folder))
    while owner == _ADMINISTRATORS and folder != folder.parent:
        folder = folder.parent
        owner, _ = read_security(str(folder))
    return {owner} & admitted if is_private(str(folder)) else set()


def create_private(path: str, flags: int, *, is_folder: bool) -> int:
    """Create and open a file or folder. If its folder is private, the owner of that folder may use it too."""
    users, parent = {current_user()}, os.path.dirname(path) or "."  # noqa: PTH120
    with suppress(OSError):
        if is_private(parent):
            users.add(owner_of(parent))
        else:
            users |= _user_behind(Path(parent))
    with _private_security(users, is_folder=is_folder) as security:
        options = handles.FILE_OPEN_REPARSE_POINT | (handles.FILE_DIRECTORY_FILE if is_folder else 0)
        access = handles.FILE_GENERIC_READ | (0 if is_folder else handles.FILE_GENERIC_WRITE)
        handle = handles.open_handle(
            path, access, folder=None, disposition=handles.FILE_CREATE, options=options, security=security.value
        )
    return descriptor_for(handle, flags & os.O_APPEND)
