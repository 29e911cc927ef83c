"""A bucket's default retention holds for every writer, and only S3 can end it."""

from __future__ import annotations

import io
import os
from datetime import UTC, datetime, timedelta

import pytest

import capsa
from capsa.errors import RefusedError
from capsa.frontends.cli import main
from capsa.frontends.fsspec.filesystem import CapsaFileSystem
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.http.conftest import Site
from tests.frontends.s3.conftest import MIB
from tests.node.network import noise

pytestmark = [pytest.mark.steady, pytest.mark.safety]


def set_default(bucket, days):
    rule = {"Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": days}}} if days else {}
    bucket.put_object_lock_configuration(ObjectLockConfiguration={"ObjectLockEnabled": "Enabled", **rule})


def days_retained(bucket, key):
    until = bucket.head_object(Key=key).get("ObjectLockRetainUntilDate")
    return 0 if until is None else round((until - datetime.now(UTC)) / timedelta(days=1))


@pytest.fixture
def vault(program):
    set_default(bucket := program.bucket(ObjectLockEnabledForBucket=True), 10)
    return bucket


def test_whatever_a_command_stores_in_the_bucket_is_retained(program, vault, bucket, tmp_path):
    home, name = program.home, vault.name
    (folder := tmp_path / "folder").mkdir()
    (file := folder / "file").write_bytes(b"1")
    for key in ("copied", "moved", "restored"):
        bucket.put(key, key.encode())
    run_well(home, "put", "-", "--as", f"{name}/piped", stdin=b"1")
    run_well(home, "put", "-r", str(folder), "--as", f"{name}/put")
    run_well(home, "backup", str(folder), "--as", f"{name}/backup")
    run_well(home, "cp", f"{bucket.name}/copied", f"{name}/")
    run_well(home, "mv", f"{bucket.name}/moved", f"{name}/")
    run_well(home, "rm", f"{bucket.name}/restored")
    run_well(home, "bin", "restore", f"{bucket.name}/restored", "--as", f"{name}/restored")
    for key in ("piped", "put/file", "backup/file", "copied", "moved", "restored"):
        assert (days_retained(vault, key), run(home, "rm", f"{name}/{key}").code) == (10, 7), key
    assert run_well(home, "put", str(file), "--as", f"{name}/put/file").last["unchanged"]
    run_well(home, "put", str(file), "--as", f"{name}/own", "--retain", "2d")
    run_well(home, "cp", f"{name}/own", f"{bucket.name}/outside")
    assert (days_retained(vault, "own"), days_retained(bucket, "outside")) == (2, 0)


def test_commands_say_what_they_retain_and_name_no_snapshots_for_files_that_stay(
    program, vault, bucket, tmp_path, capsys
):
    def said(*words):
        main(["--home", str(program.home), *words])
        return "".join(capsys.readouterr())

    (folder := tmp_path / "folder").mkdir()
    (folder / "file").write_bytes(b"1")
    bucket.put("k", b"1")
    assert "retained until" in said("backup", str(folder), "--as", f"{vault.name}/backup")
    for command in ("cp", "mv"):
        assert "retained until" in said(command, f"{bucket.name}/k", f"{vault.name}/{command}")
    assert "Still in" not in said("rm", "-r", vault.name)
    assert run(program.home, "rm", "-r", vault.name).code == 1


def test_a_file_from_before_the_default_is_retained_once_it_is_stored_again(program, tmp_path):
    home, vault = program.home, program.bucket(ObjectLockEnabledForBucket=True)
    (file := tmp_path / "file").write_bytes(b"1")
    for key in ("same", "touched", "copy"):
        run_well(home, "put", str(file), "--as", f"{vault.name}/{key}")
    set_default(vault, 10)
    run_well(home, "put", str(file), "--as", f"{vault.name}/same")
    run_well(home, "cp", f"{vault.name}/same", f"{vault.name}/copy")
    os.utime(file, (10**9, 10**9))
    run_well(home, "put", str(file), "--as", f"{vault.name}/touched", "--new-version")
    assert [days_retained(vault, key) for key in ("same", "touched", "copy")] == [10, 10, 10]


def test_whatever_python_fsspec_and_http_store_in_the_bucket_is_retained(program, vault):
    with capsa.Client(program.home) as client:
        client.write(f"{vault.name}/bytes", b"1")
        client.write(f"{vault.name}/stream", iter([noise(5 * MIB)]))
    files = CapsaFileSystem(home=program.home, skip_instance_cache=True)
    with files.transaction, files.open(f"{vault.name}/fsspec", "wb") as file:
        file.write(b"1")
    with pytest.raises(OSError, match=r"retained|retention"):
        files.rm(vault.name, recursive=True)
    files.close()
    site = Site(program.home, (program.home / "http.address").read_text())
    assert site.call("PUT", f"/files/{vault.name}/http", b"1").status == 201
    assert [days_retained(vault, key) for key in ("bytes", "stream", "fsspec", "http")] == [10] * 4


def test_an_upload_during_which_the_bucket_gets_its_default_is_refused(program):
    vault = program.bucket(ObjectLockEnabledForBucket=True)

    class Slow(io.RawIOBase):
        """A stream that is longer than what is read before an upload begins."""

        left = 20 * MIB

        def readable(self):
            return True

        def readinto(self, buffer):
            if not self.left:
                set_default(vault, 10)
            count = min(len(buffer), self.left)
            self.left -= count
            return count

    with capsa.Client(program.home) as client, pytest.raises(RefusedError, match="default retention"):
        client.write(f"{vault.name}/k", Slow())
    assert vault.names() == []


def test_only_s3_ends_the_default_retention_of_a_bucket(program, vault, bucket, tmp_path):
    home, name = program.home, vault.name
    (empty := tmp_path / "empty").mkdir()
    for command in (
        ("rm", name),
        ("rm", "-r", name),
        ("rm", "-r", name, "--dry-run"),
        ("mv", name, "elsewhere"),
        ("mv", bucket.name, name, "--merge", "--new-version"),
        ("put", "-", "--as", name, "--new-version"),
        ("put", "-r", str(empty), "--as", name, "--new-version"),
    ):
        refusal = run(home, *command, stdin=b"1")
        assert refusal.code == 7 and "default retention" in f"{refusal.stderr} {refusal.documents}", command
    with capsa.Client(home) as client, pytest.raises(RefusedError, match="default retention"):
        client.remove(name, recursive=True)
    assert vault.get_object_lock_configuration()["ObjectLockConfiguration"]["Rule"]["DefaultRetention"]["Days"] == 10
    set_default(vault, 0)
    run_well(home, "rm", "-r", name)


def test_s3_removes_an_empty_bucket_with_a_default_retention(program, vault):
    vault.delete_bucket()
    assert program.ask("HEAD", f"/{vault.name}").status == 404
