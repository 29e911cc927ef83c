"""Real clients of S3 with their defaults, set up by the lines that `capsa access add` prints, over HTTP and TLS."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from contextlib import ExitStack

import pytest

from capsa.frontends.cli.demo.processes import run_well
from tests.big.conftest import SMALL_DISK_SIZE
from tests.frontends.s3.conftest import ALL, MIB, NO_AWS, Program, far_from_aws, refused, up
from tests.frontends.s3.meeting import meet
from tests.node.network import noise

pytestmark = [pytest.mark.big, pytest.mark.usefixtures("shared_loopback")]

BOTO3 = """
import boto3, pathlib
s3 = boto3.client("s3")
for name in ("large", "sub/a b+c.txt"):
    s3.upload_file(f"tree/{name}", "work", name)
    s3.copy({"Bucket": "work", "Key": name}, "work", f"copy/{name}")
    s3.download_file("work", f"copy/{name}", "back")
    assert pathlib.Path("back").read_bytes() == pathlib.Path("tree", name).read_bytes()
"""
PYARROW = """
import os, pyarrow as pa, pyarrow.dataset as ds, pyarrow.fs, pyarrow.parquet as pq
scheme, address = os.environ["AWS_ENDPOINT_URL"].split("://")
trust = {"tls_ca_file_path": os.environ["AWS_CA_BUNDLE"]} if scheme == "https" else {}
s3 = pyarrow.fs.S3FileSystem(endpoint_override=address, scheme=scheme, region="us-east-1", **trust)
rows = range(300_000)
table = pa.table({"n": rows, "part": [n % 3 for n in rows], "x": [os.urandom(60) for _ in rows]})
pq.write_table(table, "work/one.parquet", filesystem=s3, row_group_size=50_000)
assert pq.read_table("work/one.parquet", filesystem=s3).equals(table)
assert pq.read_table("work/one.parquet", filesystem=s3, columns=["n"], filters=[("n", ">=", 299_990)]).num_rows == 10
ds.write_dataset(table, "work/set", filesystem=s3, format="parquet", partitioning=["part"], partitioning_flavor="hive")
assert ds.dataset("work/set", filesystem=s3, partitioning="hive").count_rows(filter=ds.field("part") == 1) == 100_000
s3.delete_dir("work/set")
assert [one.path for one in s3.get_file_info(pyarrow.fs.FileSelector("work", recursive=True))] == ["work/one.parquet"]
"""


class Shell:
    """A shell into which the lines of a new key for the folder `work` were pasted."""

    def __init__(self, folder, *options, reach=("--folder", "work")):
        add = [sys.executable, "-m", "capsa", "--home", "ann", "access", "add", "key", *reach, *options]
        shown = subprocess.run(add, cwd=folder, capture_output=True, text=True, check=True).stdout
        (folder / "rclone.conf").write_text(shown[shown.index("[capsa-key]") :])
        self._exports, self._folder = re.findall(r"^export .*", shown, re.MULTILINE), folder
        for name, as_shown in {"restic": r"or: (.*) init", "rclone": r"then: (.*) ls capsa-key"}.items():
            self._exports.append(f'{name}() {{ env {re.findall(as_shown, shown)[0]} "$@"; }}')
        own = {
            "HOME": str(folder),
            "RCLONE_CONFIG": "rclone.conf",
            "RESTIC_PASSWORD": "dummy",
            "PYTHON": sys.executable,
        }
        self._environment = {"PATH": os.environ["PATH"], "LANG": "C.UTF-8", **NO_AWS, **own}

    def __call__(self, line, script=None):
        words = ["sh", "-ec", "\n".join([*self._exports, line])]
        done = subprocess.run(
            words,
            cwd=self._folder,
            env=self._environment,
            input=script,
            capture_output=True,
            text=True,
            timeout=600,
            check=False,
        )
        assert done.returncode == 0, f"{line}: {done.stdout}{done.stderr}"
        return done.stdout + done.stderr


@pytest.fixture(params=["http", "https"])
def folder(request, room):
    """A folder with Ann's home, whose node answers S3, that of her holder, and a `tree` of files."""
    (room / "tree" / "sub").mkdir(parents=True)
    files = {"large": 40 * MIB + 1, "empty": 0, "sub/a b+c.txt": 100, "sub/\u00e9%20": 70_000, "sub.txt": 1}
    for name, size in (files | {f"sub/{number}": 50 * number for number in range(150)}).items():
        (room / "tree" / name).write_bytes(noise(size, name))
    run_well(room / "ann", "init", "--name", "Ann", "--copies", "1", "--no-passphrase")
    with ExitStack() as nodes:
        node = nodes.enter_context(up(room / "ann", s3=f"{request.param}://127.0.0.1:0"))
        invite = run_well(room / "ann", "invite").last["invite"]
        run_well(room / "ben", "join", "--name", "Ben", "--no-passphrase", stdin=invite.encode())
        nodes.enter_context(up(room / "ben", s3="off"))
        meet(room / "ann")
        yield room
    assert "Traceback" not in node.log.read_text()


@pytest.mark.parametrize("rights", ["read,add", "read,add,delete"])
def test_restic(folder, rights):
    shell = Shell(folder, "--can", rights)
    shell("restic init; restic backup tree")
    (folder / "tree" / "large").write_bytes(noise(20 * MIB, "changed"))
    shell("restic backup tree; restic forget --keep-last 1 --prune")
    assert "no errors were found" in shell("restic check --read-data")
    shell("restic restore latest --target back; diff -r tree back/tree")
    assert len(json.loads(shell("restic snapshots --json --quiet"))) == 1
    assert not shell("restic list locks --no-lock --quiet")


def test_rclone(folder):
    shell, sync = Shell(folder, "--can", "read,add,delete"), "rclone sync -v --s3-upload-cutoff 10M tree capsa-key:work"
    shell(sync)
    assert "0 differences found" in shell(
        "rclone check tree capsa-key:work; rclone check --download tree capsa-key:work"
    )
    assert "nothing to transfer" in shell(sync)
    os.utime(folder / "tree" / "sub.txt", (0, 1_000_000_000))
    (folder / "tree" / "empty").unlink()
    assert "Copied (" not in shell(sync)
    shell("rclone move capsa-key:work back; diff -r tree back")
    assert ((folder / "back" / "sub.txt").stat().st_mtime, shell("rclone ls -q capsa-key:work")) == (1_000_000_000, "")


def test_the_aws_command(folder):
    shell, aws = Shell(folder, "--can", "read,add,delete"), 'aws --endpoint-url "$AWS_ENDPOINT_URL" s3'
    assert "upload:" in shell(f"{aws} sync tree s3://work/tree")
    assert not shell(f"{aws} sync tree s3://work/tree")
    shell(f"{aws} mv s3://work/tree/sub.txt s3://work/tree/moved; mv tree/sub.txt tree/moved")
    shell(f"{aws} cp --recursive s3://work/tree back; diff -r tree back")
    shell(f"{aws} cp s3://work/tree/large s3://work/copy")
    shell(
        f'curl -fsS ${{AWS_CA_BUNDLE:+--cacert "$AWS_CA_BUNDLE"}} "$({aws} presign s3://work/copy)" | cmp - tree/large'
    )
    shell(f"{aws} rm --recursive s3://work/tree")
    assert shell(f"{aws} ls --recursive s3://work").split()[3:] == ["copy"]


@pytest.mark.parametrize("value_length", [1, 250], ids=["tags in a header", "tags in a further request"])
def test_the_aws_command_copies_between_buckets_with_tags(folder, value_length):
    shell, aws = Shell(folder, "--can", "read,add", reach=("--all-folders",)), 'aws --endpoint-url "$AWS_ENDPOINT_URL"'
    tags = {"TagSet": [{"Key": f"key {number}", "Value": "v" * value_length} for number in range(10)]}
    (folder / "tags.json").write_text(json.dumps(tags))
    shell(f"{aws} s3 mb s3://from; {aws} s3 mb s3://into")
    for name in ("large", "sub.txt"):
        shell(f"{aws} s3 cp tree/{name} s3://from/{name}")
        shell(f"{aws} s3api put-object-tagging --bucket from --key {name} --tagging file://tags.json")
        shell(f"{aws} s3 cp s3://from/{name} s3://into/{name}; {aws} s3 cp s3://into/{name} - | cmp - tree/{name}")
        # Version 1 of the command does not try to copy the tags of an object that it copies in parts.
        if name != "large" or not shell("aws --version").startswith("aws-cli/1."):
            assert json.loads(shell(f"{aws} s3api get-object-tagging --bucket into --key {name}")) == tags


@pytest.mark.parametrize("script", [BOTO3, PYARROW], ids=["boto3", "pyarrow"])
def test_python_libraries(folder, script):
    assert "done" in Shell(folder, "--can", "read,add,delete")('"$PYTHON" -', f"{script}\nprint('done')")


def test_an_object_that_fills_the_disk_is_refused_and_leaves_the_old_one(small_disk):
    run_well(home := small_disk / "home", "init", "--copies", "0", "--no-passphrase")
    with far_from_aws(), up(home, "--capacity", "0") as node:
        bucket = Program(home, node.s3, "--all-folders", *ALL).bucket()
        bucket.put("k", b"old")
        with refused("InsufficientStorage"):
            bucket.put("k", os.urandom(2 * SMALL_DISK_SIZE))
        assert bucket.get("k") == b"old"
        bucket.put("small", b"the node goes on")
