"""Programs on Linux use the S3 and WebDAV servers of the installed program."""

from __future__ import annotations

import io
import os
import random
from unittest import mock

import pytest

from tests.frontends.dav.conftest import Drive
from tests.frontends.s3.conftest import ALL, MIB, NO_AWS, Program

pytestmark = pytest.mark.big
ODD_NAME = "aux.c/10:30 Zoë?.txt"
"""A name that Windows cannot hold. The servers store it unchanged, because it never becomes a path on the disk."""
NOT_TEXT = b"line\nline\r\n\x1a after the end-of-file mark"


def test_what_programs_store_by_s3_is_read_by_webdav_and_the_other_way_round(windows, work):
    large = random.Random(58).randbytes(12 * MIB)  # boto3 uploads this in two parts
    windows.capsa("init", "--copies", "0", "--no-passphrase")
    servers = ("--listen", "none", "--http", "off", "--s3", "127.0.0.1:0", "--dav", "127.0.0.1:0")
    with mock.patch.dict(os.environ, NO_AWS), windows.running("up", *servers) as node:
        ready = node.document()
        key = windows.capsa("access", "add", "programs", "--all-folders", *ALL)[-1]
        bucket = Program(windows.home, ready["s3"], key=key).bucket()
        drive = Drive(windows.home, ready["dav"], folder=bucket.name, key=key)

        bucket.put(ODD_NAME, NOT_TEXT)
        bucket.upload_fileobj(Key="large", Fileobj=io.BytesIO(large))
        assert sorted(drive.names()) == ["aux.c/", "large"]
        assert drive.read(ODD_NAME) == NOT_TEXT
        assert drive.read("large") == large

        drive(201, "PUT", "draft", large[::-1])
        drive.move(201, "draft", "letter")
        drive(204, "DELETE", "large")
        assert bucket.names() == [ODD_NAME, "letter"]
        assert bucket.get("letter", Range="bytes=5-9") == large[::-1][5:10]

        assert windows.capsa("stop") == [{"stopped": True}]
        assert node.finish() == 0
    windows.capsa("get", f"{bucket.name}/letter", "-o", work / "letter")
    assert (work / "letter").read_bytes() == large[::-1]
