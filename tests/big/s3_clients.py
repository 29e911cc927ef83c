"""boto3 clients that never pause, and that record every operation for `tests.big.histories`."""

from __future__ import annotations

import hashlib
import random
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

from tests.big.histories import Listing, Operation, Outcome, Read, Write
from tests.releases.capsas import until

BUCKET: Final = "films"
_KEYS_IN_A_FOLDER: Final = 8
_WRITES_IN_A_FOLDER: Final = 20
"""After so many successful writes, clients move on to a new folder, which no failed write has touched."""
_SIZES: Final = (100, 4_000, 4_000, 70_000, 1_200_000)


@dataclass(frozen=True)
class Failure:
    """An operation that failed after all of boto3's retries."""

    endpoint: str
    operation: str
    key: str
    code: str
    """The HTTP status, or the class of the error if there was no answer."""
    began: float
    ended: float


@dataclass
class Record:
    """What all clients of a test have seen."""

    history: list[Operation] = field(default_factory=list)
    failures: list[Failure] = field(default_factory=list)


class RecordingClient:
    """boto3 with its default timeouts. An operation that fails is recorded, and raises nothing."""

    def __init__(
        self, endpoint: str, url: str, key: Mapping[str, Any], authority: Path, record: Record, *, repeats: bool = True
    ) -> None:
        self.endpoint = endpoint
        self._record = record
        self.s3 = boto3.client(
            "s3",
            "us-east-1",
            endpoint_url=url,
            verify=str(authority),
            aws_access_key_id=key["id"],
            aws_secret_access_key=key["secret"],
            config=None if repeats else Config(retries={"total_max_attempts": 1}),
        )

    def put(self, key: str, content: bytes) -> bool:
        """Store an object, and return whether that succeeded."""
        return self._write("PUT", key, _digest(content), lambda: self.s3.put_object(**_named(key), Body=content))

    def delete(self, key: str) -> bool:
        """Delete an object, and return whether that succeeded."""
        return self._write("DELETE", key, None, lambda: self.s3.delete_object(**_named(key)))

    def get(self, key: str, *, final: bool = False) -> None:
        self._read("GET", key, final, lambda: _digest(self.s3.get_object(**_named(key))["Body"].read()))

    def head(self, key: str) -> None:
        self._read("HEAD", key, False, lambda: self.s3.head_object(**_named(key))["ETag"].strip('"'))

    def list(self, prefix: str, *, final: bool = False) -> None:
        began = time.monotonic()
        with self._recording_failure("LIST", prefix):
            values = self.contents(prefix)
            self._record.history.append(Listing(prefix, values, began, time.monotonic(), final, self.endpoint))

    def contents(self, prefix: str = "") -> dict[str, str]:
        """Return the ETags of the objects with a prefix, without recording that."""
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=BUCKET, Prefix=prefix)
        return {one["Key"]: one["ETag"].strip('"') for page in pages for one in page.get("Contents", ())}

    def audit(self) -> None:
        """List the bucket, and fetch every key that a client has tried to write. No request may fail."""
        began = time.monotonic()
        self.list("", final=True)
        for key in sorted({one.key for one in self._record.history if isinstance(one, Write)}):
            self.get(key, final=True)
        assert [one for one in self._record.failures if one.began >= began] == []

    def _write(self, operation: str, key: str, value: str | None, send: Callable[[], Any]) -> bool:
        began = time.monotonic()
        outcome = Outcome.FAILED
        with self._recording_failure(operation, key):
            outcome = Outcome.RETRIED if send()["ResponseMetadata"]["RetryAttempts"] else Outcome.ACKNOWLEDGED
        self._record.history.append(Write(key, value, began, time.monotonic(), outcome, self.endpoint))
        return outcome is not Outcome.FAILED

    def _read(self, operation: str, key: str, final: bool, fetch: Callable[[], str]) -> None:
        began = time.monotonic()
        with self._recording_failure(operation, key):
            try:
                value = fetch()
            except ClientError as error:
                if _code_of(error) != "404":
                    raise
                value = None
            self._record.history.append(Read(key, value, began, time.monotonic(), final, self.endpoint))

    @contextmanager
    def _recording_failure(self, operation: str, key: str) -> Iterator[None]:
        began = time.monotonic()
        try:
            yield
        except (BotoCoreError, ClientError) as error:
            failure = Failure(self.endpoint, operation, key, _code_of(error), began, time.monotonic())
            self._record.failures.append(failure)


class Workload:
    """Random operations on a few recent keys, which all clients of the workload share."""

    def __init__(self, prefix: str) -> None:
        self._prefix = prefix
        self._writes = 0

    def write(self, client: RecordingClient, chance: random.Random) -> None:
        """Store, replace or delete an object."""
        key = f"{self._folder(0)}{chance.randrange(_KEYS_IN_A_FOLDER)}"
        if chance.random() < 0.25:
            succeeded = client.delete(key)
        else:
            succeeded = client.put(key, chance.randbytes(chance.choice(_SIZES)))
        self._writes += succeeded

    def read(self, client: RecordingClient, chance: random.Random) -> None:
        """Fetch an object or its headers, or list a folder."""
        folder = self._folder(age=chance.choice((0, 0, 0, 1)))
        key = f"{folder}{chance.randrange(_KEYS_IN_A_FOLDER)}"
        method, argument = chance.choice([(client.get, key), (client.head, key), (client.list, folder)])
        method(argument)

    def write_or_read(self, client: RecordingClient, chance: random.Random) -> None:
        chance.choice((self.write, self.read))(client, chance)

    def advance(self, writes: int = 60) -> None:
        """Wait until so many further writes have succeeded."""
        goal = self._writes + writes
        until(lambda: self._writes >= goal, f"{writes} successful writes")

    def _folder(self, age: int) -> str:
        return f"{self._prefix}{max(0, self._writes // _WRITES_IN_A_FOLDER - age):05}/"


Step = Callable[[RecordingClient, random.Random], None]


@contextmanager
def working(jobs: Sequence[tuple[RecordingClient, Step]]) -> Iterator[None]:
    """Let each client repeat its step in a thread of its own, until the context is left."""
    done = threading.Event()

    def work(client: RecordingClient, step: Step) -> None:
        chance = random.Random()
        while not done.is_set():
            step(client, chance)

    with ThreadPoolExecutor(len(jobs)) as threads:
        running = [threads.submit(work, client, step) for client, step in jobs]
        try:
            yield
        finally:
            done.set()
    for job in running:
        job.result()


def _named(key: str) -> dict[str, str]:
    return {"Bucket": BUCKET, "Key": key}


def _digest(content: bytes) -> str:
    """Return what S3 gives as the ETag of this content."""
    return hashlib.md5(content, usedforsecurity=False).hexdigest()


def _code_of(error: BotoCoreError | ClientError) -> str:
    if isinstance(error, ClientError):
        return str(error.response["ResponseMetadata"]["HTTPStatusCode"])
    return type(error).__name__
