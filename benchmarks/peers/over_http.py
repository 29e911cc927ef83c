"""The command to systems that are spoken to by HTTP: sends files, or fetches and syncs them, up to sixteen at once.

`python -m benchmarks.peers.over_http put|get [START STOP]`, with a line `URL PATH` on stdin for each file. Prints its
seconds, and what was answered to each path that was sent, or why it failed. A part of a file is not synced.
"""

from __future__ import annotations

import json
import os
import sys
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection, HTTPException, HTTPResponse
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from benchmarks.processes import FailedError, Finished, run

_COMMAND = (sys.executable, "-m", "benchmarks.peers.over_http")
_TOGETHER = 16
_BUFFER_SIZE = 1024 * 1024
_ANSWER_MAX = 64 * 1024
_WORDS_MAX = 40


def put(urls: Mapping[Path, str]) -> Finished:
    """Send each file to its URL."""
    return _run(urls, "put")


def get(urls: Mapping[Path, str], *part: int) -> Finished:
    """Fetch each file from its URL, or the bytes of it from a start to a stop."""
    return _run(urls, "get", *map(str, part))


def ask(url: str, headers: Mapping[str, str] | None = None, method: str = "GET", body: str | None = None) -> Any:
    """The JSON document at a URL; None as long as there is none."""
    connection = _connection(url)
    try:
        connection.request(method, _target(url), body, {"Accept": "application/json", **(headers or {})})
        return json.loads(connection.getresponse().read(_ANSWER_MAX))
    except OSError, HTTPException, ValueError:
        return None
    finally:
        connection.close()


def _run(urls: Mapping[Path, str], *words: str) -> Finished:
    done = run((*_COMMAND, *words), said="".join(f"{url} {path}\n" for path, url in urls.items()).encode())
    if "failed" in done.lines[-1]:
        raise FailedError(done.lines[-1]["failed"])
    return done


def _connection(url: str) -> HTTPConnection:
    return HTTPConnection(urlsplit(url).netloc, blocksize=_BUFFER_SIZE)


def _target(url: str) -> str:
    """What of a URL is asked for over a connection."""
    return urlsplit(url)._replace(scheme="", netloc="").geturl()


def _each(what: str, part: str, pending: Iterator[tuple[str, str]]) -> dict[str, str]:
    """Take one file after the other, over one connection as long as there are any."""
    answers = {}
    connection = None
    for url, path in pending:
        connection = connection or _connection(url)
        if what == "put":
            answers[path] = _send(connection, url, Path(path))
        else:
            _fetch(connection, url, Path(path), part)
    if connection is not None:
        connection.close()
    return answers


def _send(connection: HTTPConnection, url: str, source: Path) -> str:
    with source.open("rb", buffering=0) as file:
        connection.request("PUT", _target(url), file, {"Content-Length": str(source.stat().st_size)})
        return _answered(connection).read(_ANSWER_MAX).decode().strip()


def _fetch(connection: HTTPConnection, url: str, target: Path, part: str) -> None:
    connection.request("GET", _target(url), headers={"Range": f"bytes={part}"} if part else {})
    answer = _answered(connection)
    buffer = memoryview(bytearray(_BUFFER_SIZE))
    with target.open("wb", buffering=0) as file:
        while count := answer.readinto(buffer):
            file.write(buffer[:count])
        if not part:
            os.fsync(file.fileno())


def _answered(connection: HTTPConnection) -> HTTPResponse:
    answer = connection.getresponse()
    if answer.status not in {200, 201, 206}:
        said = " ".join(answer.read(_ANSWER_MAX).decode(errors="replace").split()[:_WORDS_MAX])
        raise FailedError(f"{connection.host}:{connection.port} answered with {answer.status}: {said}")
    return answer


def main() -> None:
    """Be that process."""
    what, *ends = sys.argv[1:]
    part = f"{ends[0]}-{int(ends[1]) - 1}" if ends else ""
    files = [(url, path) for url, _, path in (line.rstrip("\n").partition(" ") for line in sys.stdin)]
    pending = iter(files)
    began = time.perf_counter()
    try:
        with ThreadPoolExecutor(min(_TOGETHER, len(files))) as pool:
            threads = [pool.submit(_each, what, part, pending) for _ in range(min(_TOGETHER, len(files)))]
        answers = {path: answer for thread in threads for path, answer in thread.result().items()}
    except (FailedError, OSError, HTTPException) as error:
        print(json.dumps({"failed": str(error)}))
    else:
        print(json.dumps({"seconds": time.perf_counter() - began, "answers": answers}))


if __name__ == "__main__":
    main()
