"""Messages by which commands remember at home what files looked like when they were stored."""

from __future__ import annotations

from capsa.core.messages import Ids, Indexes, Message


class Recall(Message, frozen=True, array_like=True):
    """Ask which files have not changed since the last put: keyed hashes of their keys, and of their fingerprints."""

    code = 140
    names: Ids
    stamps: Ids


class Recalled(Message, frozen=True, array_like=True):
    """The indexes of the unchanged files."""

    code = 141
    indexes: Indexes


class Remember(Message, frozen=True, array_like=True):
    """Remember these fingerprints of files, in place of earlier ones. The reply is `Done`."""

    code = 142
    names: Ids
    stamps: Ids


class ForgetFiles(Message, frozen=True, array_like=True):
    """Forget the fingerprints of these files, whose keys hold nothing now. The reply is `Done`."""

    code = 147
    names: Ids


FINGERPRINT_MESSAGES: tuple[type[Message], ...] = (Recall, Recalled, Remember, ForgetFiles)
