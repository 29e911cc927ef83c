"""Keep a WebDAV client from changing a file through a name that differs from the file's only in its Unicode form.

All forms of a name have the same stored path, because macOS decomposes the names that other systems compose. But on
Linux and Windows, two files can have such names, and a client that copies both would unknowingly replace the first. So
each version records the form in which its name was sent, listings show that form, and a change must use it.

The parameter `exact_name` is the last part of a path, as a client has sent it. It is None for a client on whose system
all forms of a name are the same file. Such a client may use any form.
"""

from __future__ import annotations

from capsa.api.view.tree import Item
from capsa.core.catalog.labels import DavMetadata, labels_of
from capsa.errors import RefusedError


def check_name_form(item: Item, exact_name: bytes | None) -> None:
    """Raise `RefusedError` if an existing item is listed under another form of this name.

    An item whose form an earlier release did not record accepts all forms, so that its client is not locked out.
    """
    if exact_name not in (None, item.name) and name_form_for(item, None) is not None:
        raise RefusedError(
            f"{item.path} exists under the same name in another Unicode form.",
            "If these are two files or folders, rename one of them. Otherwise use the name as the server lists it.",
        )


def check_renaming(source: Item, name_form: bytes | None) -> None:
    """Raise `RefusedError` if a WebDAV copy or move could not preserve the Unicode spelling of the new name.

    `name_form` is that spelling if it differs from normal form C. Only items stored through WebDAV can record it.
    """
    if name_form and _filing_of(source) is None:
        raise RefusedError(
            f"{source.path} was not stored through WebDAV, so its new name must be in Unicode normal form C.",
            "Choose another name, or upload it under the new name.",
        )


def name_form_for(item: Item, exact_name: bytes | None) -> bytes | None:
    """Return the exact Unicode spelling of the name to record with an item's next version; empty for the normal form.

    If `exact_name` is None, the item keeps its recorded spelling.
    """
    if exact_name is not None:
        return b"" if exact_name == Item(item.path).name else exact_name
    filing = _filing_of(item)
    return b"" if filing is None else filing.name_form


def _filing_of(item: Item) -> DavMetadata | None:
    return None if item.version is None else labels_of(item.version).filing
