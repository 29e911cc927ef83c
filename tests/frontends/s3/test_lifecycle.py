"""The lifecycle configuration of buckets. The links lead to reports of the same cases in other S3 servers."""

from __future__ import annotations

import asyncio
import json
from datetime import UTC, datetime, timedelta
from email.utils import format_datetime

import pytest

from capsa.api.chores import Expiry
from capsa.api.runtime import SystemClock
from capsa.frontends.s3 import documents
from capsa.frontends.s3.errors import S3Error
from capsa.frontends.s3.lifecycle import parse_configuration
from tests.frontends.cli.inprocess import run, run_well
from tests.frontends.s3.conftest import Bucket, Program, refused
from tests.frontends.s3.hosts import cluster
from tests.walks.pages import example

TAG = {"Key": "state", "Value": "old"}
WEEK = {"ID": "a week", "Status": "Enabled", "Filter": {"Prefix": "logs/"}, "Expiration": {"Days": 7}}
RULES = [
    WEEK,
    {"ID": "1", "Status": "Disabled", "Prefix": "", "Expiration": {"Date": datetime(2040, 1, 1, tzinfo=UTC)}},
    {"ID": "2", "Status": "Enabled", "Filter": {}, "Expiration": {"ExpiredObjectDeleteMarker": True}},
    {"ID": "3", "Status": "Enabled", "Filter": {"Tag": TAG}, "Expiration": {"Days": 1}},
    {
        "ID": "4",
        "Status": "Enabled",
        "Filter": {"And": {"Prefix": "<é>", "Tags": [TAG], "ObjectSizeGreaterThan": 0, "ObjectSizeLessThan": 9}},
        "NoncurrentVersionExpiration": {"NoncurrentDays": 2, "NewerNoncurrentVersions": 3},
        "Expiration": {"Days": 5, "ExpiredObjectDeleteMarker": False},
    },
    {
        "ID": "5",
        "Status": "Enabled",
        "Filter": {"Prefix": "logs/"},
        "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2},
    },
]
ALL = "<Status>Enabled</Status><Filter/>"
DAY = "<Expiration><Days>1</Days></Expiration>"
TAGGED = "<Status>Enabled</Status><Filter><Tag><Key>a</Key><Value>b</Value></Tag></Filter>"
MARKERS = "<ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker>"
ABORT = "<AbortIncompleteMultipartUpload><DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload>"


def configure(bucket, rules=RULES):
    return bucket.put_bucket_lifecycle_configuration(LifecycleConfiguration={"Rules": rules})


def midnight_after(time, days):
    return (time + timedelta(days + 1)).replace(hour=0, minute=0, second=0, microsecond=0).astimezone(UTC)


def filtered(conditions):
    return f"<Status>Enabled</Status><Filter>{conditions}</Filter>{DAY}"


def noncurrent(content):
    return f"{ALL}<NoncurrentVersionExpiration>{content}</NoncurrentVersionExpiration>"


@pytest.mark.parametrize(
    ("rule", "code"),
    [
        (ALL, "InvalidRequest"),
        (f"<Status>Enabled</Status>{DAY}", "MalformedXML"),
        (f"<Status>enabled</Status><Filter/>{DAY}", "MalformedXML"),
        (f"{ALL}<Prefix>a</Prefix>{DAY}", "MalformedXML"),
        (f"{ALL}{DAY}{DAY}", "MalformedXML"),
        (f"<ID>{'a' * 256}</ID>{ALL}{DAY}", "InvalidArgument"),
        (f"<ID>a</ID>{ALL}{DAY}</Rule><Rule><ID>a</ID>{ALL}{DAY}", "InvalidArgument"),
        (f"{ALL}{DAY}<Transition><Days>1</Days></Transition>", "NotImplemented"),
        (f"{ALL}<NoncurrentVersionTransition/>", "NotImplemented"),
        (f"{ALL}<Expiration/>", "MalformedXML"),
        (f"{ALL}<Expiration><Days>0</Days></Expiration>", "InvalidArgument"),
        (f"{ALL}<Expiration><Days>-1</Days></Expiration>", "InvalidArgument"),
        (f"{ALL}<Expiration><Days>2147483648</Days></Expiration>", "InvalidArgument"),
        (f"{ALL}<Expiration><Date>2040-01-01T00:00:00+01:00</Date></Expiration>", "InvalidArgument"),
        (f"{ALL}<Expiration><Date>soon</Date></Expiration>", "MalformedXML"),
        (f"{ALL}<Expiration><Days>1</Days><Date>2040-01-01</Date></Expiration>", "MalformedXML"),
        # https://github.com/red-hat-storage/ocs-ci/pull/12140
        (f"{ALL}<Expiration><Days>1</Days>{MARKERS}</Expiration>", "MalformedXML"),
        # https://github.com/minio/minio/pull/19481
        (f"{ALL}<Expiration><Days>1</Days><ExpiredObjectAllVersions/></Expiration>", "MalformedXML"),
        # https://github.com/ceph/ceph/pull/28617
        (f"{TAGGED}<Expiration>{MARKERS}</Expiration>", "InvalidRequest"),
        (f"{TAGGED}{ABORT}", "InvalidRequest"),
        (noncurrent("<NewerNoncurrentVersions>1</NewerNoncurrentVersions>"), "MalformedXML"),
        (noncurrent("<NewerNoncurrentVersions>101</NewerNoncurrentVersions>"), "InvalidArgument"),
        (filtered("<prefix>logs/</prefix>"), "MalformedXML"),
        (filtered("logs/"), "MalformedXML"),
        (filtered("<Prefix><Value>logs/</Value></Prefix>"), "MalformedXML"),
        (filtered("<Prefix/><Prefix>logs/</Prefix>"), "MalformedXML"),
        (filtered("<Prefix>logs/</Prefix><And/>"), "MalformedXML"),
        (filtered("<Tag><Key>a</Key></Tag>"), "MalformedXML"),
        (filtered("<ObjectSizeLessThan>0</ObjectSizeLessThan>"), "InvalidArgument"),
    ],
)
def test_a_rule_that_could_be_misread_is_refused(rule, code):
    document = documents.parse(f"<L><Rule>{rule}</Rule></L>".encode(), "L")
    with pytest.raises(S3Error) as caught:
        parse_configuration(document)
    assert caught.value.code == code


@pytest.mark.full
def test_the_rules_read_back_as_they_were_sent_and_keep_the_other_settings(bucket):
    bucket.put_bucket_versioning(VersioningConfiguration={"Status": "Suspended"})
    for _ in range(2):
        with refused("NoSuchLifecycleConfiguration"):
            bucket.get_bucket_lifecycle_configuration()
        configure(bucket)
        assert bucket.get_bucket_versioning()["Status"] == "Suspended"
        bucket.put_bucket_cors(CORSConfiguration={"CORSRules": [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}]})
        found = bucket.get_bucket_lifecycle_configuration()
        # https://github.com/hashicorp/terraform-provider-aws/issues/49019
        assert (found["Rules"], found["TransitionDefaultMinimumObjectSize"]) == (RULES, "all_storage_classes_128K")
        bucket.delete_bucket_lifecycle()


@pytest.mark.full
def test_too_many_rules_are_refused_and_a_new_bucket_of_the_same_name_has_none(bucket):
    configure(bucket, [WEEK | {"ID": str(number)} for number in range(100)])
    with refused("InvalidArgument"):
        configure(bucket, [WEEK | {"ID": str(number)} for number in range(1000)])
    assert len(bucket.get_bucket_lifecycle_configuration()["Rules"]) == 100
    bucket.delete_bucket()
    bucket.create_bucket()
    with refused("NoSuchLifecycleConfiguration"):
        bucket.get_bucket_lifecycle_configuration()


@pytest.mark.full
@pytest.mark.parametrize(("folder", "rights"), [("{}", "read,add"), ("{}/logs", "read,add,delete")])
def test_changing_the_rules_needs_the_permission_delete_for_the_whole_bucket(program, bucket, folder, rights):
    configure(bucket, [WEEK])
    weak = Program(program.home, program.url, "--folder", folder.format(bucket.name), "--can", rights)
    for change in (configure, lambda bucket: bucket.delete_bucket_lifecycle()):
        with refused("AccessDenied"):
            change(Bucket(weak.s3, bucket.name))
    assert bucket.get_bucket_lifecycle_configuration()["Rules"] == [WEEK]


@pytest.mark.full
def test_responses_announce_the_earliest_expiry(bucket):
    def announced(key, days, rule):
        date = midnight_after(bucket.head_object(Key=key)["LastModified"], days)
        return f'expiry-date="{format_datetime(date, usegmt=True)}", rule-id="{rule}"'

    configure(bucket)
    assert "Expiration" not in bucket.put("other")
    assert bucket.put("logs/a")["Expiration"] == announced("logs/a", 7, "a%20week")
    copied = bucket.copy_object(Key="logs/b", CopySource=f"{bucket.name}/other")
    assert copied["Expiration"] == announced("logs/b", 7, "a%20week")
    bucket.put_object_tagging(Key="logs/a", Tagging={"TagSet": [TAG]})
    assert bucket.get_object(Key="logs/a")["Expiration"] == announced("logs/a", 1, "3")
    assert "Expiration" not in bucket.head_object(Key="logs/a", VersionId="null")

    assert "AbortDate" not in bucket.create_multipart_upload(Key="large")
    begun = bucket.create_multipart_upload(Key="logs/c")
    upload = {"Key": "logs/c", "UploadId": begun["UploadId"]}
    date = midnight_after(bucket.list_multipart_uploads(Prefix="logs/")["Uploads"][0]["Initiated"], 2)
    for response in (begun, bucket.list_parts(**upload)):
        assert (response["AbortDate"], response["AbortRuleId"]) == (date, "5")
    part = {"PartNumber": 1, "ETag": bucket.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"]}
    completed = bucket.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    assert completed["Expiration"] == announced("logs/c", 7, "a%20week")


@pytest.mark.full
def test_the_doctor_lists_the_rules_and_says_which_are_not_acknowledged(program, bucket):
    def listed():
        findings = run(program.home, "doctor").last["checks"]
        return [(one["level"], one["message"]) for one in findings if one.get("bucket") == bucket.name]

    configure(bucket, [WEEK])
    message = f'The lifecycle rule "a week" expires objects after 7 days in {bucket.name}/logs/*.'
    assert listed() == [("note", message)]
    run_well(program.home, "acknowledge", bucket.name)
    assert listed() == [("ok", message)]


@pytest.mark.full
def test_the_request_of_minios_client_is_answered(program, bucket):
    configure(bucket, [WEEK])
    assert b"<Days>7</Days>" in program.ask("GET", f"/{bucket.name}/?lifecycle=&withUpdatedAt=true").body


@pytest.mark.full
def test_the_job_of_a_node_expires_objects_but_no_file_of_a_backup_in_the_same_bucket(tmp_path):
    (folder := tmp_path / "folder").mkdir()
    (folder / "file").write_text("backed up")
    with cluster(tmp_path, 2, 1, are_servers=True) as hosts:
        key = run_well(hosts[0].home, "access", "add", "app", "--all-folders", "--can", "read,add,delete").last
        bucket = hosts[0].program(key).bucket()
        bucket.put("logs/a")
        run_well(hosts[0].home, "backup", str(folder), "--as", f"{bucket.name}/logs/backup")
        configure(bucket, [WEEK | {"Expiration": {"Date": datetime(2020, 1, 1, tzinfo=UTC)}}])
        assert "Expiration" not in bucket.head_object(Key="logs/backup/file")
        asyncio.run(Expiry(hosts[1].home, SystemClock()).run_if_due())
        assert bucket.names() == ["logs/backup/file"]
        bucket.delete_bucket_lifecycle()


@pytest.mark.full
def test_the_rule_in_the_guide_is_accepted(bucket):
    rules = json.loads(example("a lifecycle rule"))["Rules"]
    configure(bucket, rules)
    assert bucket.get_bucket_lifecycle_configuration()["Rules"] == rules
