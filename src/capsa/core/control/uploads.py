"""The requests that a gateway sends to its node for S3 multipart uploads."""

from __future__ import annotations

from capsa.core.messages import Count, Found, Ids, Message, Request


class CheckUploadRules(Request["UploadRules"], frozen=True, array_like=True):
    """Ask the local node when a part of a multipart upload may be acknowledged, and when an upload has expired."""

    code = 940


class UploadRules(Message, frozen=True, array_like=True):
    """The reply to `CheckUploadRules`."""

    code = 941
    needs_holder: bool
    """Whether a part must survive the loss of this host, because it is one of several that use a quorum."""
    clock_lead: Count
    """By how many seconds this host's clock is ahead of most other nodes."""


class FindLocal(Request[Found], frozen=True, array_like=True):
    """Ask which of these blocks the local node stores, whether they are claimed or not."""

    code = 942
    ids: Ids
