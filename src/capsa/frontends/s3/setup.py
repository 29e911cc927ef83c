"""Configuration snippets with which users connect rclone, restic and the AWS tools to the S3 server."""

from __future__ import annotations

import re
from typing import Final

from capsa.core.access import AccessKey
from capsa.frontends.http.server import Endpoint
from capsa.shell import platform_wording, quote, set_variables

REGION: Final = "us-east-1"
"""The region that the server reports, which is the clients' default. Requests may be signed for any region."""
_BUCKET_NAME: Final = re.compile(r"(?!.*(\.\.|\.-|-\.))(?!(\d+\.){3}\d+$)[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]")
BUCKET_RULE: Final = "3 to 63 small letters, digits, dots or dashes"


def is_bucket_name(name: str) -> bool:
    """Whether a name is a valid bucket name at AWS. Existing top-level folders are buckets whatever their names are."""
    return _BUCKET_NAME.fullmatch(name) is not None


def lines_to_paste(key: AccessKey, endpoint: Endpoint) -> list[str]:
    """Return an access key's configuration for the AWS tools, restic and rclone, with example commands."""
    place, trusted = next(iter(key.folders), "BUCKET"), str(endpoint.certificate or "")
    remote = "capsa-" + (re.sub(r"[^A-Za-z0-9_]+", "-", key.name).strip("-") or "key")
    # Debian 12's restic does not read RESTIC_CACERT, and its rclone fails if AWS_CA_BUNDLE is set.
    restic = f"restic --cacert {quote(trusted)}" if trusted else "restic"
    without_bundle = platform_wording("then: AWS_CA_BUNDLE=", on_windows="then, in a new window:")
    rclone = f"{without_bundle} rclone --ca-cert {quote(trusted)}" if trusted else "then: rclone"
    return [
        "",
        f"# The AWS command, boto3 and restic, in {platform_wording('a shell', on_windows='PowerShell')}:",
        set_variables({"AWS_ACCESS_KEY_ID": key.id}),
        set_variables({"AWS_SECRET_ACCESS_KEY": key.secret}),
        set_variables({"AWS_ENDPOINT_URL": endpoint.url, "AWS_DEFAULT_REGION": REGION}),
        *([set_variables({"AWS_CA_BUNDLE": trusted, "RESTIC_CACERT": trusted})] if trusted else []),
        set_variables({"RESTIC_REPOSITORY": f"s3:{endpoint.url}/{place}"}),
        f"# then: aws s3 ls {quote(f's3://{place}/')}    or: {restic} init",
        "",
        "# rclone, in the file that 'rclone config file' names:",
        f"[{remote}]",
        "type = s3",
        "provider = Other",
        f"endpoint = {endpoint.url}",
        f"access_key_id = {key.id}",
        f"secret_access_key = {key.secret}",
        f"# {rclone} ls {quote(f'{remote}:{place}')}",
    ]
