"""Several hosts behind one address: shared access keys, readiness, and a host that was revoked or has left."""

from __future__ import annotations

from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from copy import copy

import pytest

import capsa
from capsa.api.home.settings import HomeSettings, write_settings
from capsa.api.web.endpoint import read_token
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import until
from tests.frontends.http.conftest import Site
from tests.frontends.s3.conftest import ALL, MIB, Bucket, Program, answer_of, code_of, refused, up
from tests.frontends.s3.hosts import ask, cluster
from tests.frontends.s3.uploads import FIRST, Upload

pytestmark = pytest.mark.full
FILE = "/api/v1/files/films/one"


def shared_key(host, name="app"):
    return run_well(host.home, "access", "add", name, "--all-folders", "--shared", *ALL).last


def statuses(host, key):
    """Return the statuses of reading one object through S3, WebDAV, and HTTP with both ways to log in."""
    basic = "Basic " + b64encode(f"{key['id']}:{key['secret']}".encode()).decode()
    return [
        host.program(key).ask("GET", "/films/one").status,
        ask(host.node.dav, "/films/one", authorization=basic).status,
        ask(host.node.http, FILE, authorization=f"Bearer {key['secret']}").status,
        ask(host.node.http, FILE, authorization=basic).status,
    ]


def store_film(host, key):
    s3 = host.program(key).s3
    s3.create_bucket(Bucket="films")
    s3.put_object(Bucket="films", Key="one", Body=b"film")


def test_a_shared_key_works_on_all_hosts_until_any_of_them_removes_it(tmp_path):
    with cluster(tmp_path, 2, copies=1) as hosts:
        first, second = hosts
        key, local = shared_key(first), run_well(first.home, "access", "add", "local", "--all-folders").last
        store_film(second, key)
        assert statuses(first, key) == statuses(second, key) == statuses(first, local) == [200] * 4
        assert statuses(second, local) == [403, 401, 401, 401]
        assert statuses(second, {**key, "secret": local["secret"]}) == [403, 401, 401, 401]
        for signature in ("s3", "s3v4"):
            first.node.stop()
            client = first.up().program(key).client(signature_version=signature)
            link = client.generate_presigned_url("get_object", {"Bucket": "films", "Key": "one"})
            assert first.program(key).send("GET", link).body == b"film"
        assert [(one["name"], one["shared"]) for one in run_well(second.home, "access", "list").documents] == [
            ("app", True)
        ]
        assert run(second.home, "access", "add", "APP", "--all-folders").code == 7

        assert hosts.add("--replaces", "")["access_keys"] == ["app"]
        assert statuses(hosts[2], key) == statuses(first, key) == [200] * 4
        assert run_well(hosts[2].home, "access", "remove", "app").last["unconfirmed"] == []
        for host in hosts:
            assert set(statuses(host, key)) <= {401, 403}
        assert statuses(first, shared_key(second)) == [200] * 4
        assert set(statuses(first, key)) <= {401, 403}


def test_a_host_that_missed_a_removal_is_named_and_refuses_the_key_from_its_first_request_on(tmp_path):
    with cluster(tmp_path, 2, copies=1) as (first, second):
        store_film(first, key := shared_key(first))
        assert statuses(second, key) == [200] * 4
        second.node.stop()
        removal = run(first.home, "access", "remove", "app")
        assert (removal.code, removal.last["unconfirmed"]) == (4, ["store2"])
        assert "store2" in removal.stderr
        assert not first.is_ready()
        assert code_of(second.up().program(key).ask("GET", "/films/one")) == (403, "InvalidAccessKeyId")
        assert run_well(first.home, "access", "remove", "app").last["unconfirmed"] == []


@pytest.mark.parametrize("frontend", ["s3", "http"])
def test_an_upload_is_not_stored_if_another_host_removes_its_key_meanwhile(tmp_path, frontend):
    with cluster(tmp_path, 2, copies=1) as (first, second):
        store_film(first, key := shared_key(first))
        program = Program(first.home, getattr(first.node, frontend), key=key)
        path, headers = "/api/v1/files/films/two", {"authorization": f"Bearer {key['secret']}"}
        if frontend == "s3":
            path, headers = "/films/two", program.sign("PUT", "/films/two")
        connection = program.connect()
        connection.request("PUT", path, None, {**headers, "content-length": str(MIB), "expect": "100-continue"})
        assert connection.sock.recv(25).startswith(b"HTTP/1.1 100")
        connection.send(bytes(MIB - 1))
        run_well(second.home, "access", "remove", "app")
        connection.send(b"!")
        assert answer_of(connection).status == 403
        connection.close()
        assert run(first.home, "info", "films/two").code == 3


@pytest.mark.parametrize("way", ["revoked", "left"])
def test_a_former_host_refuses_programs_but_not_its_owner(tmp_path, way):
    with cluster(tmp_path, 2, copies=1) as (first, second):
        store_film(second, key := shared_key(first))
        local = run_well(second.home, "access", "add", "local", "--all-folders").last
        assert statuses(second, key) == [200] * 4
        if way == "left":
            run_well(second.home, "leave", "--now", "--yes")
        else:
            run_well(first.home, "revoke", second.node.node, "--yes")
        until(lambda: ask(second.node.http, "/healthz").status == 503)
        assert statuses(second, key) == statuses(second, local) == [503] * 4
        assert second.program(key).ask("DELETE", "/films/one").status == 503
        assert ask(second.node.http, FILE, "DELETE", authorization=f"Bearer {read_token(second.home)}").status == 503
        assert not second.is_ready()
        assert Site(second.home, second.node.http).local("GET", "/files/films/one").body == b"film"
        assert first.is_ready()


def test_a_locked_host_is_not_ready_and_sends_shared_keys_elsewhere(tmp_path):
    home, passphrase = tmp_path / "ann", {"CAPSA_PASSPHRASE": "correct horse battery"}
    capsa.create_home(home, name="Ann", copies=0, passphrase=passphrase["CAPSA_PASSPHRASE"])
    words = ("access", "add", "app", "--all-folders", "--shared")
    assert run(home, *words).code == 9
    key = run(home, *words, environment=passphrase).last
    assert not any(key["secret"].encode() in file.read_bytes() for file in home.rglob("*") if file.is_file())
    listing = run_well(home, "access", "list")
    assert not listing.documents and "Shared access keys" in listing.stderr
    assert "no local access keys" in listing.stderr
    removal = run(home, "access", "remove", "app")
    assert removal.code == 3 and "shared access keys were not looked at" in str(removal.last)
    with up(home) as node:
        program = Program(home, node.s3, key=key)
        for command, status, text in (
            (None, 503, b"not ready\n"),
            ("unlock", 200, b"ready\n"),
            ("lock", 503, b"not ready\n"),
        ):
            assert not command or run(home, command, environment=passphrase).code == 0
            answers = [ask(url, "/readyz") for url in (node.s3, node.http)]
            assert [(one.status, one.body) for one in answers] == [(status, text)] * 2
            assert program.ask("GET", "/").status == status
            for url in (node.s3, node.http):
                metrics = ask(url, "/metrics", Authorization=f"Bearer {read_token(home)}").body
                assert b"\ncapsa_ready %d\n" % (status == 200) in metrics
    assert "not ready, because its keys are locked" in node.log.read_text()


def test_a_bucket_may_be_called_readyz(program):
    program.s3.create_bucket(Bucket="readyz")
    assert b"<Name>readyz</Name>" in program.ask("GET", "/readyz").body
    assert program.send("HEAD", "/readyz").status == 200
    assert program.send("GET", "/readyz?list-type=2").status == 403


def test_an_unfinished_multipart_upload_does_not_degrade_the_status(tmp_path):
    with cluster(tmp_path, 2, copies=1) as (first, _):
        store_film(first, key := shared_key(first))
        upload = Upload(Bucket(first.program(key).s3, "films"))
        for number in (1, 2):
            upload.send(number, FIRST)
            until(lambda: run(first.home, "status").last["health"] == "ok")
            first.node.stop()
            first.up()
        upload.complete()


@pytest.mark.safety
@pytest.mark.parametrize("are_servers", [True, False], ids=["servers", "without a quorum"])
def test_an_upload_continues_on_any_host_through_a_kill_and_a_rolling_restart(tmp_path, are_servers):
    with cluster(tmp_path, 3, copies=1, are_servers=are_servers) as hosts:
        store_film(hosts[0], key := shared_key(hosts[0]))
        buckets = [Bucket(host.program(key).s3, "films") for host in hosts]
        upload = Upload(buckets[0], Metadata={"a": "b"}, Tagging="c=d")
        for number, (host, bucket) in enumerate(zip(hosts, buckets, strict=True), 1):
            listed = bucket.list_multipart_uploads(Prefix="k")["Uploads"]
            assert [one["UploadId"] for one in listed] == [upload.named["UploadId"]]
            upload.through(bucket).send(number, FIRST[number:])
            host.node.stop()
            host.up()
            for other in hosts:
                until(other.is_ready)
        upload.through(buckets[0]).send(4, b"end")
        hosts[0].node.kill()
        assert len(buckets[1].list_parts(**upload.named)["Parts"]) == 4
        first, retried = (upload.through(bucket).complete(IfNoneMatch="*") for bucket in buckets[1:])
        assert first["ETag"] == retried["ETag"]
        with refused("NoSuchUpload"):
            buckets[2].abort_multipart_upload(**upload.named)
        assert buckets[2].versions("k") == [FIRST[1:] + FIRST[2:] + FIRST[3:] + b"end"]
        assert buckets[2].head_object(Key="k")["Metadata"] == {"a": "b"}
        assert buckets[2].get_object_tagging(Key="k")["TagSet"] == [{"Key": "c", "Value": "d"}]


@pytest.mark.safety
def test_simultaneous_completions_on_all_hosts_succeed_and_make_one_version(tmp_path):
    with cluster(tmp_path, 3, copies=2, are_servers=True) as hosts, ThreadPoolExecutor(3) as pool:
        store_film(hosts[0], key := shared_key(hosts[0]))
        buckets = [Bucket(host.program(key).s3, "films") for host in hosts]
        buckets[0].put_bucket_versioning(VersioningConfiguration={"Status": "Enabled"})
        (upload := Upload(buckets[0])).send(1, FIRST)
        answers = pool.map(Upload.complete, [copy(upload).through(bucket) for bucket in buckets])
        assert len({answer["VersionId"] for answer in answers}) == 1
        assert buckets[1].versions("k") == [FIRST]


def test_no_program_reads_or_plants_a_shared_key(program):
    key = run_well(program.home, "access", "add", "hidden", "--all-folders", "--shared", *ALL).last
    shared, path = Program(program.home, program.url, key=key), f"/.capsa-access/{key['id']}"
    assert b".capsa-" not in shared.ask("GET", "/").body
    shared.s3.create_bucket(Bucket="loot")
    copy = shared.ask("PUT", "/loot/key", headers={"x-amz-copy-source": path})
    for answer in (copy, *(shared.ask(method, path) for method in ("GET", "PUT", "DELETE"))):
        assert answer.status in (400, 403, 404)
    assert not [line for line in run_well(program.home, "ls").documents if ".capsa-" in line["key"]]
    assert run(program.home, "share", path[1:]).code == 3
    # Not even the owner's own file at that path changes the key.
    run_well(program.home, "put", "-", "--as", path[1:], stdin=b"planted")
    run_well(program.home, "rm", path[1:])
    assert shared.ask("GET", "/").status == 200


def test_the_web_ui_lists_and_removes_a_shared_key_and_names_a_silent_host(tmp_path):
    with cluster(tmp_path, 2, copies=1) as (first, second):
        key, site = shared_key(second), Site(first.home, first.node.http)
        assert [(one["id"], one["shared"]) for one in site.local("GET", "/settings/keys").json["keys"]] == [
            (key["id"], True)
        ]
        second.node.stop()
        removal = site.local("DELETE", "/settings/keys/app")
        assert removal.status == 503 and "store2" in removal.json["title"]
        assert first.program(key).ask("GET", "/").status == 403


def test_two_keys_that_got_one_name_on_separated_hosts_are_removed_by_their_ids(tmp_path):
    with cluster(tmp_path, 2, copies=1) as (first, second):
        for host in (first, second):
            host.node.stop()
        keys = [shared_key(host) for host in (first, second)]
        first.up()
        until(second.up().is_ready)
        assert run(first.home, "access", "remove", "app").code == 2
        run_well(first.home, "access", "remove", keys[1]["id"])
        assert [second.program(key).ask("GET", "/").status for key in keys] == [200, 403]


def test_without_a_quorum_only_a_known_key_learns_why_and_a_typing_error_keeps_the_setting(tmp_path):
    with cluster(tmp_path, 2, copies=1) as (first, second):
        key = shared_key(first)
        for host in (first, second):
            host.node.stop()
            write_settings(host.home, HomeSettings(consistency="quorum"))
            host.up()
        until(lambda: first.is_ready() and second.is_ready())
        second.node.stop()
        first.node.stop()
        first.up()
        assert not first.is_ready()
        for answer in (
            first.program({**key, "id": "CAPSXNOBODY"}).ask("GET", "/films/one"),
            ask(first.node.http, FILE, authorization="Bearer wrong"),
        ):
            assert answer.status == 503
            assert b"store2" not in answer.body
        first.node.stop()
        (first.home / "capsa.toml").write_text('consistency = "quorum"\noffload_when_ful = true\n')
        assert run(first.home, "ls").code == 6
