"""A `Bucket` for S3 services, built on obstore.

It uses only the requests that all services support: plain PUT, ranged GET, ListObjectsV2 and DELETE.
"""

from __future__ import annotations

import atexit
import os
import re
import time
import weakref
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

from capsa.advice import advise, at_terminal
from capsa.errors import CapsaError, NoSpaceError, UsageError
from capsa.installation import how_to_add
from capsa.stores.bucket.base import (
    WAIT_HINT,
    BucketError,
    BucketRefusedError,
    Credentials,
    MissingBucketError,
    ObjectInfo,
    ThrottledError,
)
from capsa.stores.bucket.pacing import Pacer, current_attempt

if TYPE_CHECKING:
    from obstore import GetResult, ObjectMeta
    from obstore.store import ClientConfig, S3Config, S3Store

_STATUS: Final = re.compile(r"non-2xx status code: (\d{3})")
_CODE: Final = re.compile(r"<Code>([A-Za-z.]{1,64})</Code>")
_MESSAGE: Final = re.compile(r"<Message>([^<]*)")
_REGION: Final = re.compile(r"<Region>([\w-]{1,63})</Region>", re.ASCII)
_FULL: Final = re.compile(r"quota|storage ?full|storage cap|insufficient ?(storage|capacity)", re.IGNORECASE)
"""Matches the errors by which services report a full quota.

S3 defines no such error, so each service has its own words. Garage and Backblaze send them with AccessDenied.
"""
_WANTS_CHECKSUM: Final = re.compile(r"Content-MD5|x-amz-checksum", re.IGNORECASE)
"""Matches the error by which a bucket with Object Lock demands a checksum with each write.

Some other services refuse checksums, so they are only sent after this error.
"""
_WASABI_DAYS: Final = 90
"""Wasabi's minimum storage duration for pay-as-you-go accounts."""
_CAUSES: Final = {
    "ConnectionRefused": "the connection was refused",
    "dns error": "its host name is not found",
    "InvalidContentType": "it does not speak https",
    "InvalidListResponse": "its answer is not S3",
    "TimedOut": "the connection timed out",
}
_PIECE_SIZE: Final = 64 * 1024
"""The bytes of a download after which its progress is reported. Smaller pieces would cost CPU time."""
_EXIT_POLL_SECONDS: Final = 0.002
_EXIT_POLLS_MAX: Final = 1000
_calls: Final = set[object]()
"""Weak references to the futures of obstore. Its threads belong to the process, so this set does, too."""


def _tracked[Call](call: Call) -> Call:
    """Register an obstore future for `_wait_for_calls`, and return it. Keep no reference to it after awaiting it.

    obstore's functions return such futures, whereas the methods of its stores hide them in coroutines.
    """
    _calls.add(weakref.ref(call, _calls.discard))
    return call


@atexit.register
def _wait_for_calls() -> None:
    """Delay the interpreter's shutdown, for about two seconds at most, until obstore has let go of all its futures.

    One of obstore's threads enters Python to deliver a result, or to find that its future was cancelled, and may still
    be there when the program ends. If Python shuts down at that moment, the thread panics or aborts the process.
    obstore has no way to join its threads, but a thread holds its future until it is done.
    """
    for _ in range(_EXIT_POLLS_MAX):
        if not _calls:
            return
        time.sleep(_EXIT_POLL_SECONDS)


class S3Bucket:
    """A `Bucket` for the objects below `s3://BUCKET/PREFIX`. If `endpoint` is empty, the service is Amazon S3.

    `credentials` is called again whenever the service refuses them. `authorities` are further certificates (PEM).
    `pacer` is that of the other buckets for the same target. obstore hides the progress of uploads.
    """

    page_size = 1000

    def __init__(
        self,
        store: str,
        endpoint: str,
        region: str,
        credentials: Callable[[], Credentials],
        authorities: bytes = b"",
        pacer: Pacer | None = None,
    ) -> None:
        self.location = f"{store} {endpoint}"
        self._bucket, _, self._prefix = store.removeprefix("s3://").partition("/")
        self._endpoint = endpoint
        self._region = region or "us-east-1"
        self._credentials = credentials
        self._authorities = authorities
        self._sends_checksum = False
        self.pacer = pacer or Pacer(shows_downloads=True)
        self._client: tuple[S3Store, Credentials, str, bool] | None = None
        self.billed_days_min = _WASABI_DAYS if (urlsplit(endpoint).hostname or "").endswith(".wasabisys.com") else 0

    def check(self) -> None:
        """Raise `UsageError` if obstore is not installed or the credentials are missing. Sends no request."""
        self._connect()

    async def put(self, name: str, pieces: Sequence[bytes]) -> str:
        with self._using_client(writing=True) as client:
            import obstore

            written = await _tracked(obstore.put_async(client, name, iter(pieces), use_multipart=False))
        return _etag(written["e_tag"])

    async def get(self, name: str, start: int, stop: int) -> tuple[bytes, ObjectInfo] | None:
        with self._using_client() as client:
            import obstore

            try:
                answer = await _tracked(obstore.get_async(client, name, options={"range": (start, stop)}))
            except Exception as error:
                # The status 404 alone does not prove that the object is missing, because a proxy may have sent it.
                if _find(_CODE, str(error)) == "NoSuchKey":
                    return None
                if _find(_STATUS, str(error)) == "416":
                    return b"", ObjectInfo(name, 0, "")
                raise
            info = _info(answer.meta)
            data = await _read_body(answer, size_max=stop - start)
        if len(data) != min(stop, info.size) - start:
            raise BucketError("The bucket sent an answer of the wrong length.", WAIT_HINT)
        return data, info

    async def page(self, folder: str, after: str) -> list[ObjectInfo]:
        with self._using_client() as client, suppress(StopAsyncIteration):
            pages = client.list(folder, offset=after or None, chunk_size=self.page_size)
            return [_info(one) for one in await _tracked(anext(aiter(pages)))]
        return []

    async def delete(self, name: str) -> None:
        with self._using_client() as client:
            import obstore

            try:
                await _tracked(obstore.delete_async(client, name))
            except FileNotFoundError as error:
                if _find(_CODE, str(error)) != "NoSuchKey":
                    raise

    @contextmanager
    def _using_client(self, *, writing: bool = False) -> Iterator[S3Store]:
        """Provide the obstore client for one request, and translate its errors into capsa's.

        The original errors are dropped because they quote the service, which may repeat the access key.
        """
        try:
            client = self._connect() if self._client is None else self._client[0]
            try:
                yield client
            except Exception as error:  # noqa: BLE001 (obstore raises its own, and several of Python's)
                ours = _explain(str(error), writing=writing)
                if isinstance(ours, BucketRefusedError):
                    self._region = _find(_REGION, str(error)) or self._region
                    self._sends_checksum |= bool(_WANTS_CHECKSUM.search(_find(_MESSAGE, str(error))))
                    if self._connect() is not client:
                        ours = BucketError(ours.message, ours.advice)
                raise ours from None
        except UsageError as error:
            raise BucketRefusedError(error.message, error.advice) from None

    def _connect(self) -> S3Store:
        """Return the client for the present credentials, region and choice of checksum."""
        try:
            from obstore.store import S3Store
        except ImportError:
            raise UsageError("A store in a bucket needs the package obstore.", how_to_add("cloud")) from None
        key = self._credentials()
        if self._client is not None and self._client[1:] == (key, self._region, self._sends_checksum):
            return self._client[0]
        config: S3Config = {"access_key_id": key.key_id, "secret_access_key": key.secret, "region": self._region}
        config["disable_bulk_delete"] = True
        options: ClientConfig = {"allow_http": self._endpoint.startswith("http:"), "timeout": "1d"}
        if key.token:
            config["session_token"] = key.token
        if self._sends_checksum:
            config["checksum_algorithm"] = "SHA256"
        if self._endpoint:
            config["endpoint"] = self._endpoint
        if self._authorities:
            options["root_certificate"] = self._authorities
        try:
            with _without_aws_variables():
                client = S3Store(
                    self._bucket,
                    prefix=self._prefix or None,
                    config=config,
                    client_options=options,
                    retry_config={"max_retries": 0},
                )
        except Exception:  # noqa: BLE001 (as above)
            raise UsageError(
                "The bucket's client cannot be set up.", "Check the system's certificates, and tls_authorities."
            ) from None
        self._client = client, key, self._region, self._sends_checksum
        return client


async def _read_body(answer: GetResult, *, size_max: int) -> bytes:
    """Return the body of a response, and report its progress. A longer body than `size_max` is not read to its end."""
    attempt, stream = current_attempt(), aiter(answer.stream(_PIECE_SIZE))
    pieces, size = list[memoryview](), 0
    attempt.note_progress(0)
    with suppress(StopAsyncIteration):
        while size <= size_max:
            pieces.append(memoryview(await _tracked(anext(stream))))
            size += len(pieces[-1])
            attempt.note_progress(len(pieces[-1]))
    return b"".join(pieces)


@contextmanager
def _without_aws_variables() -> Iterator[None]:
    """Temporarily hide the `AWS_*` environment variables from obstore.

    It would otherwise add their token, endpoint or encryption key to the configuration that it is given.
    """
    overridden = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
    hidden = {name: value for name, value in os.environ.items() if name.startswith("AWS_") and name not in overridden}
    for name in hidden:
        os.unsetenv(name)
    try:
        yield
    finally:
        for name, value in hidden.items():
            os.putenv(name, value)


def _explain(text: str, *, writing: bool) -> CapsaError:
    """Translate the text of an obstore error into a capsa error with a hint."""
    status, code, message = (_find(pattern, text) for pattern in (_STATUS, _CODE, _MESSAGE))
    said = f"{status} {code}".strip()
    if code == "AuthorizationHeaderMalformed" or "BareRedirect" in text:
        return BucketRefusedError("The bucket is in another region.", at_terminal("Name it with --store-region."))
    if code in ("InvalidRegionName", "InvalidRegion"):
        return BucketRefusedError(
            "The bucket's service does not know this region.",
            advise(
                "Name its region with --store-region, which overrides AWS_REGION. Cloudflare R2 needs 'auto'.",
                web="Name its region. Cloudflare R2 needs 'auto'.",
            ),
        )
    if not status and "CaUsedAsEndEntity" in text:
        return BucketError(
            "The bucket's certificate is that of an authority (CA:TRUE), which a server must not use as its own.",
            "Create it with 'openssl req -x509 -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:HOST'.",
        )
    if not status and "InvalidCertificate" in text:
        return BucketError(
            "The bucket cannot be reached: its certificate is not trusted.",
            "Check its host name and dates. Add a self-signed certificate or your own authority to tls_authorities.",
        )
    if not status:
        cause = next((cause for sign, cause in _CAUSES.items() if sign in text), "the connection failed")
        return BucketError(f"The bucket cannot be reached: {cause}.", WAIT_HINT)
    if writing and status != "429" and (status == "507" or _FULL.search(f"{code} {message}")):
        return NoSpaceError(
            "The bucket has reached its quota.", advise("Raise the quota, or run `capsa bin empty` on its node.")
        )
    if status >= "500" or status in ("408", "409", "429") or code == "RequestTimeout":
        kind = ThrottledError if status == "429" or code == "SlowDown" else BucketError
        return kind(f"The bucket's service is busy or down ({said}).", WAIT_HINT)
    if code == "NoSuchBucket":
        return MissingBucketError("The bucket does not exist.", "Check its name, or create it at the service.")
    if code == "RequestTimeTooSkewed" or "too old" in message:
        return BucketRefusedError("The bucket's service has another time than this computer.", "Set the clock.")
    if code == "InvalidObjectState":
        return BucketRefusedError("The bucket has archived an object.", "Restore it, and remove the lifecycle rule.")
    if "cap exceeded" in message.lower():
        return BucketRefusedError(
            "The bucket's account has reached its daily cap on requests or downloads.",
            "Raise the cap at the service (Backblaze: Caps & Alerts), or wait until the next day.",
        )
    if _WANTS_CHECKSUM.search(message):
        return BucketRefusedError(
            f"The bucket demands another checksum than capsa sent ({said}).", "Use a bucket without Object Lock."
        )
    if status in ("401", "403") or "Token" in code:
        return BucketRefusedError(
            f"The bucket refuses the credentials{' for writing' if writing else ''} ({said}).",
            "They may be wrong or expired, and must allow to list, read, write and delete.",
        )
    return BucketRefusedError(
        f"The bucket refuses a request ({said}).", at_terminal("Check --store and --store-endpoint.")
    )


def _find(pattern: re.Pattern[str], text: str) -> str:
    return match[1] if (match := pattern.search(text)) else ""


def _info(meta: ObjectMeta) -> ObjectInfo:
    # Only the answer to a GET shows versioning: R2 and Garage have none, but answer a PUT with a version id.
    is_versioned = meta["version"] not in (None, "", "null")
    return ObjectInfo(meta["path"], meta["size"], _etag(meta["e_tag"]), meta["last_modified"].timestamp(), is_versioned)


def _etag(given: str | None) -> str:
    return (given or "").removeprefix("W/").strip('"')[:128]
