"""Which bucket policies are accepted, and what they allow."""

from __future__ import annotations

import json

import pytest

from capsa.core.public.policy import SIZE_MAX, PolicyError, parse_policy
from tests.frontends.s3.policies import download_policy, policy_of, statement

GET = statement("s3:GetObject", "site/*")
LIST = statement("s3:ListBucket", "site")


@pytest.mark.parametrize(
    ("text", "readable", "listable"),
    [
        (policy_of(GET), {""}, set()),
        (json.dumps({"Id": "a", "Statement": {**GET, "Sid": "b", "Principal": {"AWS": "*"}}}), {""}, set()),
        (policy_of({**GET, "Action": ["S3:GETOBJECT"], "Principal": {"AWS": ["*"]}, "Condition": {}}), {""}, set()),
        (policy_of(LIST), set(), {""}),
        (policy_of(statement("s3:GetBucketLocation", "site")), set(), set()),
        (download_policy("site", "img/", listable=True), {"img/"}, {"img/"}),
        (policy_of({**LIST, "Condition": {"StringEquals": {"s3:prefix": ["a", "b/"]}}}), set(), {"a", "b/"}),
        (policy_of({**GET, "Resource": ["arn:aws:s3:::site", "arn:aws:s3:::site/a*"]}), {"a"}, set()),
        (policy_of({**LIST, "Resource": ["arn:aws:s3:::site", "arn:aws:s3:::site/*"]}), set(), {""}),
    ],
)
def test_a_policy_for_public_reading_allows_exactly_what_it_names(text, readable, listable):
    policy = parse_policy("site", text)
    assert (policy.readable, policy.listable, policy.text) == (readable, listable, text)


@pytest.mark.parametrize(
    ("other", "reason"),
    [
        ({**GET, "Effect": "Deny"}, "Effect"),
        ({**GET, "Principal": {"AWS": "arn:aws:iam::1:root"}}, "Principal"),
        ({name: value for name, value in GET.items() if name != "Principal"}, "Principal"),
        ({**GET, "NotResource": "arn:aws:s3:::site/private/*"}, "NotResource"),
        ({**GET, "Action": ["s3:GetObject", "s3:PutObject"]}, "s3:PutObject"),
        ({**GET, "Action": "s3:Get*"}, "s3:Get"),
        ({**GET, "Action": "s3:GetObjectVersion"}, "s3:GetObjectVersion"),
        ({**GET, "Action": []}, "Action"),
        ({**GET, "Action": ["s3:GetObject", 1]}, "Action"),
        ({**GET, "Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}}, "Condition"),
        ({**GET, "Condition": {"StringLike": {"s3:prefix": "a*"}}}, "Condition"),
        ({**LIST, "Condition": {"StringLike": {"aws:Referer": "a*"}}}, "aws:Referer"),
        ({**LIST, "Condition": {"StringNotLike": {"s3:prefix": "a*"}}}, "StringNotLike"),
        ({**LIST, "Condition": {"StringLike": {"s3:prefix": "a*"}, "StringEquals": {"s3:prefix": "b"}}}, "operator"),
        ({**LIST, "Condition": {"StringLike": {}}}, "s3:prefix"),
        ({**LIST, "Condition": None}, "Condition"),
        (statement("s3:GetObject", "site"), "needs a Resource"),
        (statement("s3:ListBucket", "site/*"), "need the Resource"),
        (statement("s3:GetObject", "site*"), "neither"),
        (statement("s3:GetObject", "site2/*"), "neither"),
        (statement("s3:GetObject", "site/one.png"), "neither"),
        (statement("s3:GetObject", "site/*/public/*"), "wildcard"),
        (statement("s3:GetObject", "site/?/*"), "wildcard"),
        (statement("s3:GetObject", "site/${aws:username}/*"), "variable"),
        (statement("s3:GetObject", "site/\n*"), "no object"),
        (statement("s3:GetObject", "site/\ud800*"), "no object"),
        ("text", "JSON object"),
    ],
)
def test_one_unsupported_statement_refuses_the_whole_policy_and_names_the_reason(other, reason):
    with pytest.raises(PolicyError, match=reason):
        parse_policy("site", policy_of(GET, other))


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("", "JSON"),
        ("[" * SIZE_MAX, "JSON"),
        (policy_of(), "no Statement"),
        (policy_of(GET).replace("2012", "2030"), "Version"),
        (policy_of(GET).replace('"Effect"', '"Effect": "Deny", "Effect"'), "twice"),
        (policy_of(GET) + " " * SIZE_MAX, "bytes"),
    ],
    ids=range(6),
)
def test_a_malformed_document_is_refused(text, reason):
    with pytest.raises(PolicyError, match=reason):
        parse_policy("site", text)


@pytest.mark.parametrize(
    ("folder", "is_reached"),
    [
        ("site", True),
        ("site/img", True),
        ("site/img-old", True),
        ("site/img/a", True),
        ("site/im", False),
        ("site/docs", False),
        ("sit", False),
        ("site2/img", False),
    ],
)
def test_a_prefix_is_withheld_if_it_covers_any_object_of_a_backup(folder, is_reached):
    policy = parse_policy("site", download_policy("site", "img", listable=True))
    assert policy.without_folders([folder]).prefixes == (set() if is_reached else {"img"})
