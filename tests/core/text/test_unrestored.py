"""A warning about attributes says that the content is restored, and a missing file is never called restored."""

from __future__ import annotations

from capsa.core.text.unrestored import describe_unrestored


def test_attributes_that_the_same_files_lack_share_one_warning():
    assert describe_unrestored({"owner ann": "a, b", "ACL": "c", "group ann": "a, b"}) == [
        "The content of a, b is restored, but not these attributes: owner ann, group ann.",
        "The content of c is restored, but not this attribute: ACL.",
    ]


def test_a_special_file_that_could_not_be_created_is_not_called_restored():
    assert describe_unrestored({"the device itself": "null"}) == ["Not restored: the device itself, of null."]
