"""Public reading: what requests without a signature get, and how a policy begins and ends."""

from __future__ import annotations

import json
import re
from datetime import UTC, datetime, timedelta
from itertools import product
from urllib.parse import quote

import botocore.session
import pytest

import capsa
from capsa.api.files.run_snapshot import RunSnapshot
from capsa.errors import NoSpaceError
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.cli.networks import until
from tests.frontends.s3.conftest import Bucket, Program, code_of, refused, up
from tests.frontends.s3.hosts import cluster
from tests.frontends.s3.policies import PUBLISHER, download_policy, policy_of, publish, statement
from tests.frontends.s3.uploads import Upload
from tests.walks.pages import example

pytestmark = pytest.mark.steady

DENIED = (403, "AccessDenied")
VERSIONED = {"VersioningConfiguration": {"Status": "Enabled"}}


@pytest.fixture(scope="module")
def publisher(program):
    return Program(program.home, program.url, "--all-folders", *PUBLISHER)


@pytest.fixture
def site(publisher):
    bucket = publisher.bucket()
    bucket.put("img/logo", b"logo")
    return bucket


def logo_status(program, site):
    return program.send("GET", f"/{site.name}/img/logo").status


def public_prefixes(home, bucket):
    listed = run_well(home, "access", "list").documents
    return [one for one in listed if one.get("public", "").startswith(f"{bucket.name}/")]


def without_request_id(answer):
    headers = {name: value for name, value in answer.headers.items() if name not in ("date", "x-amz-request-id")}
    return answer.status, headers, re.sub(rb"<RequestId>.*</RequestId>", b"", answer.body)


def requests_of_amazons_model():
    """Return the method and the query of every S3 operation that boto3 knows, and whether it names an object."""
    model = botocore.session.get_session().get_service_model("s3")
    shapes = (model.operation_model(name).http for name in model.operation_names)
    return sorted({(one["method"], one["requestUri"].partition("?")[2], "{Key" in one["requestUri"]) for one in shapes})


def tricks(bucket, key):
    """Return paths that begin like the public prefix `pub/`, and that a careless server would resolve to a key."""
    climbs = ("../", "./../", "%2e%2e/", "..%2f", "%252e%252e/", "..\\", "..;/", "x/../../", "/../", "%00/../")
    paths = [f"/{bucket}/pub/{climb}{key}" for climb in climbs]
    return [
        *paths,
        f"/{bucket}/pub/../../{bucket}/{key}",
        f"/{bucket}//{key}",
        f"//{bucket}/{key}",
        f"/{bucket}/{key}/",
    ]


@pytest.mark.safety
@pytest.mark.parametrize("listable", [False, True])
def test_no_operation_version_or_path_gives_an_anonymous_client_more_than_the_public_objects(publisher, listable):
    site, private = publisher.bucket(), publisher.bucket()
    site.put_bucket_versioning(**VERSIONED)
    versions = [site.put(key, b"SECRET")["VersionId"] for key in ("pub/a", "pub/gone")]
    versions.append(site.put("pub/a", b"public", Tagging="SECRET=SECRET")["VersionId"])
    versions.append(site.delete_object(Key="pub/gone")["VersionId"])
    hidden = ["secret", "pub-secret", "Pub/secret", "x/pub/secret"]
    for key in hidden:
        site.put(key, b"SECRET", Metadata={"note": "SECRET"})
    private.put("pub/a", b"SECRET")
    upload = Upload(site, "pub/secret-upload").named["UploadId"]
    publish(site, "pub/", listable=listable)
    before = site.list_object_versions()["Versions"]

    model = requests_of_amazons_model()
    asked = [(method, f"/?{query}") for method, query, _ in model]
    for (method, query, names_object), bucket in product(model, (site.name, private.name)):
        keys = ("pub/a", "pub/gone", "secret") if names_object else ("",)
        asked += [(method, f"/{bucket}/{key}?{query}") for key in keys]
    queries = [*(f"versionId={one}" for one in (*versions, "null", "")), f"uploadId={upload}", "partNumber=1"]
    asked += [
        (method, f"/{site.name}/{key}?{query}")
        for method, key, query in product(
            ("GET", "HEAD", "DELETE"), ("pub/a", "pub/gone", "pub/secret-upload"), queries
        )
    ]
    asked += [("GET", path) for key in hidden for path in (f"/{site.name}/{key}", *tricks(site.name, key))]
    asked += [("GET", f"/{site.name}/pub/../../{other}") for other in (f"{private.name}/pub/a", ".capsa-access/")]
    prefixes = ("", "p", "pub", "pub/", "pub/../", "pub/%2e%2e/", "pub/%00", "/", "secret")
    starts = ("", "&delimiter=/", "&marker=a", "&marker=pub0", "&start-after=pub0", "&continuation-token=cHViMA==")
    kinds = ("", "list-type=2", "versions", "uploads")
    asked += [
        ("GET", f"/{site.name}?{kind}&prefix={prefix}{start}")
        for kind, prefix, start in product(kinds, prefixes, starts)
    ]

    served = set()
    for method, path in asked:
        answer = publisher.send(method, path)
        revealed = f"{answer.headers}{answer.body if answer.status < 300 else ''}"
        assert not re.search(rf"secret|gone|tagging|version-id|delete-marker|{'|'.join(versions)}", revealed, re.I), (
            path
        )
        assert b"SECRET" not in answer.body and answer.status in (200, 206, 400, 403, 404, 501), path
        if answer.status < 300:
            served.add((method, re.sub(r"&.*|partNumber=1", "", path.removeprefix(f"/{site.name}"))))
            assert re.findall(rb"<Key>(.*?)</Key>", answer.body) in ([], [b"pub/a"]), path
    listings = {("GET", "?"), ("GET", "?list-type=2")} if listable else set()
    assert served == {("GET", "/pub/a?"), ("HEAD", "/pub/a?"), *listings}
    assert site.list_object_versions()["Versions"] == before and site.get_bucket_policy()


@pytest.mark.safety
def test_an_anonymous_client_cannot_tell_a_private_bucket_or_object_from_a_missing_one(publisher, site):
    private = publisher.bucket()
    private.put("k", b"1")
    site.put("k", b"1")
    publish(site, "img/")
    buckets = (private.name, site.name, "missing", ".capsa-policies", "%40ann")
    for method, rest in product(("GET", "HEAD", "PUT"), ("", "/k", "/missing", "?location", "?policy", "/k?torrent")):
        answers = [without_request_id(publisher.send(method, f"/{bucket}{rest}")) for bucket in buckets]
        assert all(one == answers[0] and one[0] in (403, 501) for one in answers), (method, rest)
    assert code_of(publisher.send("GET", f"/{site.name}/img/missing")) == DENIED
    publish(site, "img/", listable=True)
    assert code_of(publisher.send("GET", f"/{site.name}/img/missing")) == (404, "NoSuchKey")


def test_a_public_page_keeps_its_sandbox_and_its_type_and_can_be_cached(publisher, site):
    site.put("page", b"<script></script>", ContentType="text/html", CacheControl="max-age=60")
    publish(site)
    answer = publisher.send("GET", f"/{site.name}/page?v=2")
    assert (answer.body, answer.headers["content-security-policy"]) == (b"<script></script>", "sandbox")
    again = publisher.send(
        "GET", "/page", None, {"If-None-Match": answer.headers["etag"], "Host": f"{site.name}.localhost"}
    )
    assert (again.status, again.headers["cache-control"]) == (304, "max-age=60")
    assert publisher.send("GET", f"/{site.name}/page", None, {"Range": "bytes=1-6"}).body == b"script"
    assert code_of(publisher.send("GET", f"/{site.name}/page?response-content-type=a/b")) == (400, "InvalidRequest")
    site.put("readyz", b"object")
    assert publisher.send("GET", "/readyz", None, {"Host": f"{site.name}.localhost"}).body == b"object"
    assert publisher.send("GET", f"/{site.name}/page?X-Amz-Algorithm=x").status == 400


def test_a_policy_is_returned_listed_and_survives_other_changes_until_it_is_deleted(publisher, site, tmp_path):
    with refused("NoSuchBucketPolicy"):
        site.get_bucket_policy()
    publish(site, "img/")
    with refused("MalformedPolicy"):
        site.put_bucket_policy(
            Policy=policy_of(statement("s3:GetObject", f"{site.name}/*"), statement("s3:*", site.name))
        )
    site.put_bucket_versioning(**VERSIONED)
    (tmp_path / "page").write_text("page")
    run_well(publisher.home, "put", "-r", str(tmp_path), "--as", site.name)
    assert site.get_bucket_policy()["Policy"] == download_policy(site.name, "img/")
    assert site.get_bucket_policy_status()["PolicyStatus"]["IsPublic"]
    assert (logo_status(publisher, site), publisher.send("GET", f"/{site.name}/page").status) == (200, 403)
    assert public_prefixes(publisher.home, site) == [{"public": f"{site.name}/img/", "read": True, "list": False}]
    site.delete_bucket_policy()
    assert (logo_status(publisher, site), public_prefixes(publisher.home, site)) == (403, [])


def test_a_folder_that_a_command_has_stored_can_become_public(publisher):
    run_well(publisher.home, "put", "-", "--as", "stored/e\u0301", stdin=b"1")
    publish(Bucket(publisher.s3, "stored"))
    assert publisher.send("GET", f"/stored/{quote('\u00e9')}").body == b"1"


@pytest.mark.safety
def test_only_a_key_with_the_permission_for_the_whole_bucket_makes_anything_public(program, publisher, site):
    inside = Program(program.home, program.url, "--folder", f"{site.name}/img", *PUBLISHER)
    for other in (program, inside):
        with refused("AccessDenied"):
            publish(Bucket(other.s3, site.name), "img/")
    assert logo_status(program, site) == 403
    publish(site)
    with refused("AccessDenied"):
        Program(program.home, program.url, "--all-folders").s3.delete_bucket_policy(Bucket=site.name)
    program.s3.delete_bucket_policy(Bucket=site.name)
    assert logo_status(program, site) == 403


def test_an_acl_is_accepted_only_if_it_is_true_already(publisher, site):
    publish(site, "img/")
    site.put("img/new", b"1", ACL="public-read")
    site.put("img/plain", b"1", ACL="private")
    site.put("private", b"1")
    site.put_object_acl(Key="img/new", ACL="public-read")
    site.put_object_acl(Key="private", ACL="private")
    for attempt in (
        lambda: site.put("other", b"1", ACL="public-read"),
        lambda: site.create_multipart_upload(Key="other", ACL="public-read"),
        lambda: site.put_object_acl(Key="private", ACL="public-read"),
        lambda: site.put_object_acl(Key="img/new", ACL="private"),
        lambda: site.put_bucket_acl(ACL="public-read"),
        lambda: publisher.bucket(ACL="public-read"),
        lambda: site.put_bucket_acl(AccessControlPolicy={"Grants": []}),
    ):
        with refused("NotImplemented"):
            attempt()
    assert "other" not in site.names()


@pytest.mark.safety
@pytest.mark.parametrize(
    ("ending", "how"),
    [
        *product(["policy deleted", "bucket deleted", "folder removed", "folder moved"], ["newest"]),
        ("folder removed", "earlier time"),
    ],
)
def test_neither_a_restore_nor_a_new_bucket_brings_a_policy_back(publisher, site, ending, how):
    publish(site)
    while_public = datetime.now(UTC).replace(microsecond=0) + timedelta(seconds=1)
    if how == "earlier time":
        # The time of a restore has whole seconds, so the removal must be in a later second.
        until(lambda: datetime.now(UTC) > while_public + timedelta(seconds=1))
    if ending == "policy deleted":
        site.delete_bucket_policy()
        site.delete_object(Key="img/logo")
    elif ending == "bucket deleted":
        site.delete_object(Key="img/logo")
        site.delete_bucket()
    elif ending == "folder removed":
        run_well(publisher.home, "rm", "-r", site.name)
    else:
        run_well(publisher.home, "mv", site.name, f"{site.name}-moved")
        assert publisher.send("GET", f"/{site.name}-moved/img/logo").status == 403
    if how == "earlier time":
        run_well(publisher.home, "bin", "restore", "--at", while_public.isoformat(), "--yes", site.name)
    elif ending == "folder moved":
        run_well(publisher.home, "mv", f"{site.name}-moved", site.name)
    else:
        run_well(publisher.home, "bin", "restore", "-r", site.name)
    site.create_bucket()
    assert (site.get("img/logo"), logo_status(publisher, site)) == (b"logo", 403)
    assert public_prefixes(publisher.home, site) == []
    publish(site)
    assert logo_status(publisher, site) == 200


@pytest.mark.safety
def test_the_files_of_an_interrupted_first_backup_cannot_become_public_until_they_are_removed(
    publisher, site, tmp_path, monkeypatch
):
    async def fail(*_, **__):
        raise NoSpaceError("The disk is full.")

    for name in ("diary", "letter"):
        (tmp_path / name).write_text("private")
    monkeypatch.setattr(RunSnapshot, "make", fail)
    assert run(publisher.home, "backup", str(tmp_path), "--as", f"{site.name}/home").code
    with refused("AccessDenied"):
        publish(site)
    publish(site, "img/")
    assert site.names(Prefix="home/") == ["home/diary", "home/letter"]
    run_well(publisher.home, "rm", f"{site.name}/home/letter")
    with refused("AccessDenied"):
        publish(site)
    run_well(publisher.home, "rm", "-r", f"{site.name}/home")
    site.put("home/diary", b"for everybody")
    publish(site)
    assert publisher.send("GET", f"/{site.name}/home/diary").body == b"for everybody"


@pytest.mark.safety
def test_a_backup_never_becomes_public_whichever_comes_first(publisher, site, tmp_path):
    (tmp_path / "diary").write_text("private")
    run_well(publisher.home, "backup", str(tmp_path), "--as", f"{site.name}/home")
    for prefix in ("", "ho", "home/", "home/diary"):
        with refused("AccessDenied"):
            publish(site, prefix)
    with refused("AccessDenied"):
        site.put_bucket_policy(Policy=policy_of(statement("s3:ListBucket", site.name)))
    publish(site, "img/")
    for options in ((), ("--daily", "03:00"), ("--time", "2020-01-01")):
        outcome = run(publisher.home, "backup", str(tmp_path), "--as", f"{site.name}/img/home", *options)
        assert outcome.code == 7 and "public" in str(outcome)
    assert site.names(Prefix="img/") == ["img/logo"]


@pytest.mark.safety
def test_a_backup_that_is_scheduled_into_a_public_prefix_by_hand_fails_and_ends_public_reading(tmp_path):
    capsa.create_home(home := tmp_path / "ann", name="Ann", copies=0)
    (folder := tmp_path / "documents").mkdir()
    (folder / "diary").write_text("private")
    with up(home) as node:
        publisher = Program(home, node.s3, "--all-folders", *PUBLISHER)
        site = publisher.bucket()
        site.put("img/logo", b"logo")
        publish(site, "img/")
    (home / "capsa.toml").write_text(f'[[keep]]\nfolder = "{folder}"\nkey = "{site.name}/img/home"\n')
    with up(home) as node:
        restarted = Program(home, node.s3, key=publisher.key)
        until(lambda: "cannot be a backup" in json.dumps(run(home, "status").documents))
        assert (logo_status(restarted, site), public_prefixes(home, site)) == (403, [])
        assert Bucket(restarted.s3, site.name).names() == ["img/logo"]


def test_the_policy_of_the_guide_makes_only_the_images_public(publisher):
    publisher.s3.create_bucket(Bucket="site")
    publisher.s3.put_bucket_policy(Bucket="site", Policy=example("a bucket policy"))
    for key in ("images/a", "images-private/a"):
        publisher.s3.put_object(Bucket="site", Key=key, Body=b"1")
    assert [publisher.send("GET", f"/site/{key}").status for key in ("images/a", "images-private/a", "")] == [
        200,
        403,
        403,
    ]


@pytest.mark.full
def test_a_policy_holds_on_all_servers_and_one_that_is_cut_off_serves_nothing(tmp_path):
    with cluster(tmp_path, 3, copies=1, are_servers=True) as hosts:
        key = run_well(hosts[0].home, "access", "add", "app", "--all-folders", "--shared", *PUBLISHER).last
        programs = [host.program(key) for host in hosts]
        site = programs[0].bucket()
        site.put("img/logo", b"logo")
        publish(site)
        assert [logo_status(one, site) for one in programs] == [200] * 3
        programs[1].s3.delete_bucket_policy(Bucket=site.name)
        assert [logo_status(one, site) for one in programs] == [403] * 3
        publish(site)
        assert any(site.name in one for one in hosts.add("--replaces", "")["warnings"])
        for host in hosts[1:]:
            host.node.stop()
        refusals = [without_request_id(programs[0].send("GET", f"/{name}/img/logo")) for name in (site.name, "missing")]
        assert refusals[0] == refusals[1] and refusals[0][0] == 503 and b"store" not in refusals[0][2]


def test_a_quiet_list_warns_that_it_lacks_the_public_objects_while_the_keys_are_locked(tmp_path):
    capsa.create_home(home := tmp_path / "ann", name="Ann", passphrase="correct horse")
    assert "Public objects, if you have any, were not looked at" in str(run(home, "access", "list", "--quiet"))
