"""A node that answers S3, with boto3 and a plain way to send it exactly the bytes that a test means."""

from __future__ import annotations

import os
from contextlib import ExitStack, closing, contextmanager, suppress
from datetime import UTC, datetime, timedelta
from http.client import HTTPConnection
from itertools import count
from unittest import mock
from urllib.parse import urlsplit

import boto3
import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

import capsa
from capsa.frontends.cli.demo.processes import NodeProcess
from tests.frontends.cli.inprocess import run_well
from tests.frontends.http.conftest import Answer
from tests.loopback import loopback_alone

ALL = ("--can", "read,add,delete,lock", "--longest-lock", "30d")
MIB = 1024 * 1024
NO_AWS = {
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    "NO_PROXY": "*",
    "no_proxy": "*",
}
_numbers = count()


class Program:
    """A new key of a home, or an existing `key`, and clients that use it."""

    def __init__(self, home, url, *options, key=None):
        self.home, self.url = home, url
        self.key = key or run_well(home, "access", "add", f"key {next(_numbers)}", *options).last
        self.s3 = self.client()

    def client(self, verify=None, **config):
        """Return boto3 with its defaults, except that it repeats nothing, and can reach nothing but the node."""
        login = {"aws_access_key_id": self.key["id"], "aws_secret_access_key": self.key["secret"]}
        config = Config(retries={"total_max_attempts": 1}, **config)
        client = boto3.client("s3", "us-east-1", endpoint_url=self.url, config=config, verify=verify, **login)
        client.meta.events.register("before-send", self._check_address)
        return client

    def _check_address(self, request, **_):
        assert request.url.startswith(f"{self.url}/")

    def sign(self, method, path, headers=None, *, payload="UNSIGNED-PAYLOAD", age=0):
        """Return headers with botocore's signature, made `age` seconds ago."""
        request = AWSRequest(method, self.url + path, headers)
        signer = S3SigV4Auth(Credentials(self.key["id"], self.key["secret"]), "s3", "us-east-1")
        signer.payload = lambda request: payload
        with mock.patch("botocore.auth.get_current_datetime", return_value=datetime.now(UTC) - timedelta(seconds=age)):
            signer.add_auth(request)
        return dict(request.headers)

    def ask(self, method, path, body=None, headers=None, **how):
        """Sign a request, and send it."""
        return self.send(method, path, body, self.sign(method, path, headers, **how))

    def send(self, method, path, body=None, headers=None):
        """Send exactly this, and return the answer."""
        with closing(self.connect()) as connection:
            connection.request(method, path.removeprefix(self.url), body, headers or {})
            return answer_of(connection)

    def connect(self):
        return HTTPConnection(urlsplit(self.url).netloc, timeout=60)

    def bucket(self, **options):
        """Make a new bucket."""
        self.s3.create_bucket(Bucket=(name := f"bucket-{next(_numbers)}"), **options)
        return Bucket(self.s3, name)


class Bucket:
    """Has the methods of boto3's client for one bucket, and short ones."""

    def __init__(self, s3, name):
        self.s3, self.name = s3, name

    def __getattr__(self, method):
        return lambda **options: getattr(self.s3, method)(Bucket=self.name, **options)

    def put(self, key, body=b"", **options):
        return self.put_object(Key=key, Body=body, **options)

    def get(self, key, **options):
        return self.get_object(Key=key, **options)["Body"].read()

    def names(self, **options):
        found = self.list_objects_v2(**options)
        return [one["Key"] for one in found.get("Contents", ())] + [
            one["Prefix"] for one in found.get("CommonPrefixes", ())
        ]

    def versions(self, key):
        """Return the contents of its versions, the newest first."""
        return [self.get(key, VersionId=one["VersionId"]) for one in self.list_object_versions(Prefix=key)["Versions"]]


def answer_of(connection):
    response = connection.getresponse()
    return Answer(response.status, response.headers, response.read())


def code_of(answer):
    return answer.status, answer.body.partition(b"<Code>")[2].partition(b"<")[0].decode()


@contextmanager
def refused(code):
    """Expect this error of S3."""
    with pytest.raises(ClientError) as caught:
        yield caught
    assert caught.value.response["Error"]["Code"] == code


def up(home, *options, s3="127.0.0.1:0", listen="tcp://127.0.0.1:0"):
    return NodeProcess.started(home, "--listen", listen, "--http", "127.0.0.1:0", "--s3", s3, *options)


@contextmanager
def far_from_aws():
    """Give boto3 no settings of this machine and, where this user may, no network but a loopback device."""
    with mock.patch.dict(os.environ, NO_AWS), ExitStack() as stack:
        with suppress(OSError):
            stack.enter_context(loopback_alone())
        yield


@pytest.fixture(scope="module", autouse=True)
def _far_from_aws():
    with far_from_aws():
        yield


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    """A key that may do all, at a home alone in its network."""
    home = tmp_path_factory.mktemp("s3") / "ann"
    capsa.create_home(home, name="Ann", copies=0)
    with up(home) as node:
        yield Program(home, node.s3, "--all-folders", *ALL)
    assert "Traceback" not in node.log.read_text()


@pytest.fixture
def bucket(program):
    return program.bucket()
