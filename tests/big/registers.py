"""Rival S3 clients that read and change a few names, and record that for `capsa.testing.linearizability`."""

from __future__ import annotations

import hashlib
import random
import time
from collections import Counter
from collections.abc import Callable
from typing import Any, Final

from botocore.exceptions import BotoCoreError, ClientError, EndpointConnectionError

from capsa.testing.linearizability import ABSENT, ANY, Answer, Request, find_impossible
from tests.big.s3_clients import BUCKET, RecordingClient
from tests.releases.capsas import until

_NAMES: Final = tuple(f"registers/{number}" for number in range(4))


class Registers:
    """The history of each name. A value is an ETag. The clients must not repeat requests."""

    def __init__(self) -> None:
        self.histories: dict[str, list[Request]] = {name: [] for name in _NAMES}
        self.answers = Counter[Answer]()

    def step(self, client: RecordingClient, chance: random.Random) -> None:
        """Read a name, and then replace or delete it, usually on the condition that it has not changed."""
        name = chance.choice(_NAMES)
        read = self.read(client, name)
        expects = read.expects if read is not None and chance.random() < 0.7 else ANY
        condition = {} if expects is ANY else {"IfNoneMatch": "*"} if expects is ABSENT else {"IfMatch": expects}
        named = {"Bucket": BUCKET, "Key": name, **condition}
        if expects is not ABSENT and chance.random() < 0.25:
            self._change(client, name, expects, ABSENT, lambda: client.s3.delete_object(**named))
        else:
            content = chance.randbytes(chance.choice((100, 70_000)))
            etag = f'"{hashlib.md5(content, usedforsecurity=False).hexdigest()}"'
            self._change(client, name, expects, etag, lambda: client.s3.put_object(**named, Body=content))

    def read(self, client: RecordingClient, name: str) -> Request | None:
        """Read a name, and return the request if it was answered."""
        began = time.monotonic()
        try:
            value = client.s3.head_object(Bucket=BUCKET, Key=name)["ETag"]
        except ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] != 404:
                return None
            value = ABSENT
        except BotoCoreError:
            return None
        self.histories[name].append(request := Request(began, time.monotonic(), value, note=client.endpoint))
        return request

    def _change(self, client: RecordingClient, name: str, expects: Any, stores: Any, send: Callable[[], Any]) -> None:
        began, answer = time.monotonic(), Answer.DONE
        try:
            send()
        except ClientError as error:
            answer = _answer_of(error.response["Error"]["Code"])
        except EndpointConnectionError:
            # The request was never sent. Each request that may still take effect makes the check slower.
            return
        except BotoCoreError:
            answer = Answer.NONE
        self.histories[name].append(Request(began, time.monotonic(), expects, stores, answer, client.endpoint))
        self.answers[answer] += 1

    def advance(self, changes: int = 40) -> None:
        """Wait until so many further changes have succeeded."""
        goal = self.answers[Answer.DONE] + changes
        until(lambda: self.answers[Answer.DONE] >= goal, f"{changes} successful changes")

    def find_wrong_answers(self) -> list[Request]:
        """Return the first wrong answer of each name that has one."""
        return [wrong for history in self.histories.values() if (wrong := find_impossible(history)) is not None]


def _answer_of(code: str) -> Answer:
    if code in ("PreconditionFailed", "NoSuchKey"):
        return Answer.REFUSED
    # The load balancer's own errors have only a status, and the host may still be working on the request.
    return Answer.NONE if code.isdecimal() else Answer.FAILED
