"""The requests that a gateway sends to its node for S3 multipart uploads."""

from __future__ import annotations

from capsa.core.messages import Found, Ids, Message, Request


class CheckUploadRules(Request["UploadRules"], frozen=True, array_like=True):
    """Ask the local node what must be done before a part of a multipart upload is acknowledged."""

    code = 940


class UploadRules(Message, frozen=True, array_like=True):
    """The reply to `CheckUploadRules`."""

    code = 941
    needs_holder: bool
    """Whether a part must survive the loss of this host, because it is one of several that use a quorum."""


class FindLocal(Request[Found], frozen=True, array_like=True):
    """Ask which of these blocks the local node stores, whether they are claimed or not."""

    code = 942
    ids: Ids
