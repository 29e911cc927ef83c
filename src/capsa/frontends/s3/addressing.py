"""Refuse requests that seem to name their bucket in a host name that the node does not know.

Read in path style, such a request would take the first part of its key for the bucket, and so act on another bucket.
"""

from __future__ import annotations

import socket
from collections.abc import Collection
from typing import Final

from capsa.api.view.objects import ObjectView
from capsa.api.view.top_folders import has_top_folder
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.messages import Request
from capsa.frontends.s3.setup import is_bucket_name

ADDRESSING_HINT: Final = (
    "If the host name contains the bucket, use path-style addressing, or add the endpoint's name to http_hosts in the "
    "node's capsa.toml."
)
_HOST_LENGTH_MAX: Final = 253
_READING: Final = ("GET", "HEAD")


class HostCheck:
    """Checks the host names of requests. `hosts` are the names that are known to mean the server itself."""

    def __init__(self, hosts: Collection[str]) -> None:
        own = socket.gethostname().lower().removesuffix(".local")
        self._known = frozenset((*hosts, own, f"{own}.local"))

    async def check(self, request: Request, view: ObjectView) -> None:
        """Raise `InvalidRequest` if the host name begins with an existing bucket, which the request may well mean.

        Any name may be the server's own, as `backup.example.net` is beside a folder `backup`. So a request that is
        valid in path style is served, unless it would change one bucket while the host name has another that a program
        has created. If both name the same bucket, the request stays in that bucket either way.
        """
        if request.is_virtual or request.host in self._known or not request.bucket:
            return
        for bucket in _possible_buckets(request.host):
            if bucket == request.bucket or not await has_top_folder(view, bucket):
                continue
            may_be_meant = request.method not in _READING and await view.sight.rules_of(bucket) is not None
            if may_be_meant or not await has_top_folder(view, request.bucket):
                raise S3Error("InvalidRequest", self._explain(request.host, bucket))

    def _explain(self, host: str, bucket: str) -> str:
        endpoint = host.removeprefix(f"{bucket}.")
        return (
            f"The host name {host} begins with the bucket {bucket}, so it is not clear which bucket is meant. "
            "If the client puts the bucket into the host name, use path-style addressing, "
            f"or add {endpoint} to http_hosts in the node's capsa.toml. "
            f"If {host} is the server's own name, add that name to http_hosts."
        )


def _possible_buckets(host: str) -> list[str]:
    """Return the beginnings of a host name that a client could have added as a bucket; none for an IP address."""
    labels = host[:_HOST_LENGTH_MAX].split(".")
    if labels[-1].isdecimal():
        return []
    beginnings = (".".join(labels[:count]) for count in range(1, len(labels)))
    return [one for one in beginnings if is_bucket_name(one)]
