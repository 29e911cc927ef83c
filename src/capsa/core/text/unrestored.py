"""Warnings about the parts of restored files that could not be restored, such as their owner."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping


def is_missing_itself(lacking: str) -> bool:
    """Whether an entry of `Restored.lacking` means that the file itself is missing, and not only an attribute."""
    return lacking.startswith("the ")


def describe_unrestored(lacking: Mapping[str, str]) -> list[str]:
    """Return warnings about what could not be restored, which do not read as if intact files were lost.

    `lacking` maps each entry of `Restored.lacking`, such as `owner ann`, to a phrase that names the affected files.
    Attributes that the same files lack share one warning.
    """
    warnings = []
    attributes_of = defaultdict[str, list[str]](list)
    for what, files in lacking.items():
        if is_missing_itself(what):
            warnings.append(f"Not restored: {what}, of {files}.")
        else:
            attributes_of[files].append(what)
    for files, attributes in attributes_of.items():
        these = "these attributes" if attributes[1:] else "this attribute"
        warnings.append(f"The content of {files} is restored, but not {these}: {', '.join(attributes)}.")
    return warnings
