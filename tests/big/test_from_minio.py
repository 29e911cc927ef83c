"""The guide "Coming from MinIO", typed as it stands, with a real MinIO and its client mc."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime

import pytest

import capsa
from tests.big.s3_programs import MC, MINIO, MINIO_ROOT, OFFLINE, environment, obtain, run, run_well, serving_minio
from tests.frontends.s3.conftest import MIB, Bucket, Program, far_from_aws, refused, up
from tests.loopback import loopback_alone
from tests.node.network import noise
from tests.walks.households import type_lines, with_values
from tests.walks.machines import Machine
from tests.walks.pages import walk
from tests.walks.walking import walking

pytestmark = pytest.mark.big

HOST = "store1"
SHOP = {"id": "shop", "secret": "dummy+secret/of-the-shop"}
HEADERS = {
    "Metadata": {"owner": "Ann", "camera-model": "X 100"},
    "ContentType": "image/png",
    "CacheControl": "max-age=600",
    "ContentDisposition": 'inline; filename="logo.png"',
    "ContentEncoding": "identity",
    "ContentLanguage": "la",
}
OBJECTS = {
    "media": {"images/logo.png": b"a logo", "images/é +%.png": b"odd", "film": noise(70 * MIB, "film"), "empty/": b""},
    "invoices": {"2026/january.pdf": b"January", "2026/february.pdf": b"February"},
}
REFUSED_NAME = "2026/march\tfinal.pdf"


@pytest.fixture(scope="module")
def programs():
    return obtain(MINIO), obtain(MC)


@pytest.fixture
def mc(programs):
    """The path of mc. The test runs in a network of its own."""
    with loopback_alone(), far_from_aws():
        yield programs[1]


@pytest.fixture
def minio(programs, mc, room):
    """The root user of a running MinIO, whose uploads are dated in the past."""

    # capsa lists whole seconds, so mc takes an object for newer than a copy that was made within the same second.
    def backdate(request, **_):
        request.headers["X-Minio-Source-Mtime"] = "2026-01-01T00:00:00Z"

    with serving_minio(programs[0], room / "minio") as url:
        root = Program(None, url, key=MINIO_ROOT)
        root.s3.meta.events.register("before-sign.s3.PutObject", backdate)
        yield root


@pytest.fixture
def walker(minio, mc, room):
    """A host on which capsa serves S3, and on which mc knows MinIO."""
    with walking({HOST: Machine(room / HOST)}) as walker:
        walker.set_up(HOST)
        with (room / HOST / ".bashrc").open("a") as profile:
            profile.write(f'export PATH="{mc.parent}:$PATH"\n')
            # On other terminals, mc asks for the background colour, and waits five seconds for the answer.
            profile.write("export TERM=dumb\n")
            profile.writelines(f"export {name}='{value}'\n" for name, value in OFFLINE.items())
        type_lines(
            walker,
            HOST,
            f"mc alias set minio {minio.url} {MINIO_ROOT['id']} {MINIO_ROOT['secret']}",
            f"capsa init --name {HOST} --copies 0 --no-passphrase",
            "capsa up --listen none --s3 127.0.0.1:4750",
        )
        yield walker


def fill(minio, walker):
    """Give MinIO two buckets, a public prefix, and the user of an application."""
    for name, objects in OBJECTS.items():
        bucket = Bucket(minio.s3, name)
        bucket.create_bucket()
        bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
        for key, content in objects.items():
            if content:
                bucket.put(key, b"an earlier version")
            bucket.put(key, content, **HEADERS, Tagging="year=2026", Expires=datetime(2040, 1, 1, tzinfo=UTC))
    Bucket(minio.s3, "invoices").put(REFUSED_NAME, b"March")
    type_lines(
        walker,
        HOST,
        f"mc admin user add minio {SHOP['id']} {SHOP['secret']}",
        f"mc admin policy attach minio readwrite --user {SHOP['id']}",
        "mc anonymous set download minio/media/images/",
    )


def copy_buckets(walker, url):
    """Type the first two steps of the guide."""
    walker.walk(walk("a key for the move from MinIO"))
    key = dict(re.findall(r"export AWS_(\w+)=(\S+)", walker.typed[-1][2].shown))
    walker.machines[HOST].answers = {"Access Key:": key["ACCESS_KEY_ID"], "Secret Key:": key["SECRET_ACCESS_KEY"]}
    walk_with_one_refusal(walker, with_values(walk("buckets are copied from MinIO"), {"https://s3.example.net": url}))


def walk_with_one_refusal(walker, blocks):
    """Type a block whose last command meets the name that capsa refuses."""
    [block] = blocks
    *succeeding, failing = block.lines
    type_lines(walker, HOST, *(line.command for line in succeeding))
    assert "control character" in walker.run(HOST, failing.command).shown


def test_an_application_reads_its_buckets_with_its_old_key_after_the_move(minio, walker):
    url = "http://127.0.0.1:4750"
    check = with_values(walk("the copy from MinIO is checked"), {"https://minio.example.net": minio.url})
    fill(minio, walker)
    copy_buckets(walker, url)
    walker.walk(check)

    (walker.machines[HOST].folder / "shop.key").write_text(f"{SHOP['id']}\n{SHOP['secret']}\n")
    walker.walk(walk("a key of MinIO is imported"))
    shop = Program(None, url, key=SHOP)
    for name, objects in OBJECTS.items():
        bucket = Bucket(shop.s3, name)
        assert {key: bucket.get(key) for key in bucket.names()} == objects
        for key in filter(objects.get, objects):
            head = bucket.head_object(Key=key)
            assert {header: head.get(header) for header in HEADERS} == HEADERS
            assert bucket.get_object_tagging(Key=key)["TagSet"] == [{"Key": "year", "Value": "2026"}]
            assert "Expires" not in head
            assert len(bucket.versions(key)) == 1

    assert shop.send("GET", "/media/images/logo.png").status == 403
    walker.walk(walk("images become public"))
    assert shop.send("GET", "/media/images/logo.png").body == b"a logo"
    assert shop.send("GET", "/media/film").status == 403
    assert "media/images/" in type_lines(walker, HOST, "capsa access list")

    before = Bucket(minio.s3, "invoices")
    before.put("2026/april.pdf", b"April")
    before.put("2026/february.pdf", b"February, corrected")
    before.delete_object(Key="2026/january.pdf")
    walk_with_one_refusal(walker, walk("the last changes are copied from MinIO"))
    walker.walk(check)
    walker.walk(walk("the move from MinIO ends"))
    after = Bucket(shop.s3, "invoices")
    after.put("2026/may.pdf", b"May")
    assert [after.get(key) for key in after.names()] == [b"April", b"February, corrected", b"May"]
    assert walker.run(HOST, "mc ls capsa/media").code == 1
    with refused("AccessDenied"):
        shop.bucket()


@pytest.mark.parametrize(
    ("prefix", "public"), [("", ["images/logo.png", "private.txt"]), ("/images/", ["images/logo.png"])]
)
def test_mc_turns_public_reading_on_and_off_and_reports_it(mc, room, prefix, public):
    capsa.create_home(home := room / "ann", name="Ann", copies=0)
    with up(home) as node:
        program = Program(home, node.s3, "--all-folders", "--can", "read,add,delete,public")
        bucket = program.bucket()
        bucket.put("images/logo.png", b"a logo")
        bucket.put("private.txt", b"a secret")
        login = f"{program.key['id']}:{program.key['secret']}"
        variables = environment(room, MC_HOST_capsa=node.s3.replace("//", f"//{login}@"), MC_HOST_everybody=node.s3)
        target = f"capsa/{bucket.name}{prefix}"

        def ask(*words):
            return run_well(mc, *words, variables=variables)

        def check(readable):
            assert [
                key for key in bucket.names() if program.send("GET", f"/{bucket.name}/{key}").status == 200
            ] == readable
            listed = run(mc, "ls", "--recursive", f"everybody/{bucket.name}{prefix}", variables=variables)
            assert (listed.returncode == 0, len(listed.stdout.splitlines())) == (bool(readable), len(readable))
            assert f"Anonymous: {'Enabled' if readable else 'Disabled'}" in ask("stat", f"capsa/{bucket.name}")
            permission = json.loads(ask("--json", "anonymous", "get", target))["permission"]
            assert permission == ("download" if readable else "private")

        check([])
        ask("anonymous", "set", "download", target)
        check(public)
        assert run(mc, "anonymous", "set", "public", target, variables=variables).returncode == 1
        check(public)
        ask("anonymous", "set", "none", target)
        check([])
    assert "Traceback" not in node.log.read_text()
