"""Change the access control list of a file."""

from __future__ import annotations

import ctypes

from capsa.platform.privacy import is_private
from capsa.platform.windows import privacy as windows

DACL_SECURITY_INFORMATION = 4


def open_to_everyone(path):
    descriptor, advapi32 = ctypes.c_void_p(), ctypes.WinDLL("advapi32")
    parse = advapi32.ConvertStringSecurityDescriptorToSecurityDescriptorW
    assert parse(f"D:P(A;OICI;FA;;;{windows.current_user()})(A;OICI;FR;;;WD)", 1, ctypes.byref(descriptor), None)
    assert advapi32.SetFileSecurityW(str(path), DACL_SECURITY_INFORMATION, descriptor)
    assert not is_private(path)
