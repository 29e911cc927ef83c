"""Commands in a home whose store is a bucket."""

from __future__ import annotations

import shutil

import pytest

from capsa.frontends.cli.demo import processes
from tests.frontends.cli.inprocess import run, run_well
from tests.node.network import noise
from tests.stores.bucket.service import KEY, error, s3_service

pytestmark = pytest.mark.gate


@pytest.fixture
def service(monkeypatch):
    for name, value in KEY.items():
        monkeypatch.setenv(name, value)
    with s3_service() as running:
        yield running


@pytest.fixture
def home(tmp_path):
    run_well(tmp_path / "home", "init", "--name", "Ann")
    return tmp_path / "home"


@pytest.fixture
def stored(home, service, tmp_path):
    """A function that checks that the home's one file comes back."""
    (home / "capsa.toml").write_text(f'store = "s3://pool/a"\nstore_endpoint = "{service.url}"\ncapacity = "900TB"\n')
    (tmp_path / "file").write_bytes(noise(200_000))
    run(home, "put", str(tmp_path / "file"))

    def check():
        run_well(home, "get", "file", "-o", str(tmp_path / "back"))
        assert (tmp_path / "back").read_bytes() == (tmp_path / "file").read_bytes()

    return check


def test_status_counts_and_a_lost_store_comes_back(home, stored):
    used = run_well(home, "status").last["bucket"]
    assert used["uploaded_bytes"] > used["bytes"] > 200_000 and used["budget_bytes"] == 50 * 10**9
    assert "than the disk" not in str(run(home, "doctor").last)
    assert run_well(home, "doctor", "--rebuild").last["blocks"]
    shutil.rmtree(home / "store")
    stored()


def test_doctor_gives_the_lifecycle_rule_only_for_a_versioned_bucket(home, stored, service):
    assert "NoncurrentVersionExpiration" not in str(run(home, "doctor").last)
    service.read_headers = {"x-amz-version-id": "4_z27c"}
    assert "NoncurrentVersionExpiration" in str(run(home, "doctor").last)


def test_a_home_on_a_read_only_disk_reads_from_its_bucket(stored, service, monkeypatch):
    monkeypatch.setattr("capsa.api.home.connection.is_read_only", lambda home: True)
    before = dict(service.objects)
    stored()
    assert service.objects == before


def test_status_says_why_the_bucket_fails_and_no_rebuild_begins(home, service, stored, monkeypatch):
    service.instead = lambda request: error(400, "ExpiredToken")
    assert run(home, "doctor", "--rebuild").code
    status = run_well(home, "status").last
    assert "ExpiredToken" in status["disk_failure"] and status["blocks"] and status["files"]["safety"] != "lost"
    monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
    assert "credentials are missing" in run_well(home, "status").last["disk_failure"]


@pytest.mark.parametrize(("text", "cause"), [("", "does not name it"), ("store = ", "not valid TOML")])
def test_without_its_settings_the_store_is_not_taken_for_an_empty_one(home, stored, text, cause):
    (home / "capsa.toml").write_text(text)
    assert cause in run(home, "ls").last["error"]["message"]


@pytest.mark.full
@pytest.mark.parametrize(
    ("words", "cause"),
    [
        ("", "need the bucket itself"),
        ("--store s3://pool", "needs a capacity"),
        ("--store s3://pool --capacity 1GB --store-credentials DUMMYSECRET", "file cannot be read"),
        ("--store s3://pool --capacity 1GB --store-region eu-west-1", "does not exist"),
    ],
)
def test_a_start_that_fails_leaves_the_home_as_it_was(home, service, words, cause):
    service.instead = lambda request: error(404, "NoSuchBucket")
    failed = processes.run(
        home, "up", "--listen", "none", "--http", "off", "--store-endpoint", service.url, *words.split()
    )
    assert cause in failed.last["error"]["message"] and "DUMMY" not in str(failed)
    assert run_well(home, "status").last["bucket"] is None
