"""Bucket policies that allow public reading."""

from __future__ import annotations

import json

PUBLISHER = ("--can", "read,add,delete,public")


def statement(action, resource, **more):
    return {"Effect": "Allow", "Principal": "*", "Action": action, "Resource": f"arn:aws:s3:::{resource}", **more}


def policy_of(*statements):
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def download_policy(bucket, prefix="", *, listable=False):
    """Return a policy that lets everybody get the objects with a prefix, and perhaps list them."""
    listing = statement("s3:ListBucket", bucket, Condition={"StringLike": {"s3:prefix": [f"{prefix}*"]}})
    return policy_of(statement("s3:GetObject", f"{bucket}/{prefix}*"), *([listing] if listable else []))


def publish(bucket, prefix="", *, listable=False):
    bucket.put_bucket_policy(Policy=download_policy(bucket.name, prefix, listable=listable))
