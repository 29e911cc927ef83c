"""A program that has used a bucket ends only after obstore's threads have left Python."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.stores.bucket.service import error, s3_service

PROGRAM = """
import asyncio, atexit, contextlib, sys, time
atexit.register(lambda: print("threads in Python:", len(entered) - len(left)))  # the last of the exit handlers
from capsa.errors import CapsaError
from capsa.stores.bucket.base import Credentials
from capsa.stores.bucket.s3 import S3Bucket
entered, left = [], []

class SlowLoop(asyncio.SelectorEventLoop):
    def call_soon_threadsafe(self, *arguments, **options):
        entered.append(1)
        super().call_soon_threadsafe(*arguments, **options)
        time.sleep(0.2)  # as when the system does not schedule the thread again at once
        left.append(1)

async def main():
    bucket = S3Bucket("s3://pool/ann", sys.argv[1], "", lambda: Credentials("DUMMYID", "DUMMYSECRET"))
    with contextlib.suppress(CapsaError):
        await eval(sys.argv[2])
    assert entered

with contextlib.closing(SlowLoop()) as loop:
    loop.run_until_complete(main())
"""


@pytest.mark.full
@pytest.mark.parametrize("is_refused", [True, False])
@pytest.mark.parametrize("call", ["get('a', 0, 3)", "put('a', [b'new'])", "page('', '')", "delete('a')"])
def test_no_thread_is_still_delivering_a_result_when_python_shuts_down(call, is_refused):
    with s3_service() as service:
        service.objects["ann/a"] = b"old"
        service.instead = lambda request: error(403, "SignatureDoesNotMatch") if is_refused else None
        command = [sys.executable, "-c", PROGRAM, service.url, f"bucket.{call}"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "threads in Python: 0\n", "")
