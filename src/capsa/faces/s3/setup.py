"""What people paste to connect rclone, restic and the AWS tools to a home."""

from __future__ import annotations

import re
from shlex import quote
from typing import Final

from capsa.core.access import AccessKey
from capsa.faces.http.server import Endpoint

REGION: Final = "us-east-1"
"""What clients assume; any other is taken, too."""
_BUCKET_NAME: Final = re.compile(r"(?!.*(\.\.|\.-|-\.))(?!(\d+\.){3}\d+$)[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]")
BUCKET_RULE: Final = "3 to 63 small letters, digits, dots or dashes"


def is_bucket_name(name: str) -> bool:
    """Whether AWS would take it. Folders that capsa made are buckets by whatever names they have."""
    return _BUCKET_NAME.fullmatch(name) is not None


def lines_to_paste(key: AccessKey, endpoint: Endpoint) -> list[str]:
    """Return the settings of three kinds of programs, and a first command for each."""
    place, trusted = key.folder or "BUCKET", quote(str(endpoint.certificate)) if endpoint.certificate else ""
    remote = "capsa-" + (re.sub(r"[^A-Za-z0-9_]+", "-", key.name).strip("-") or "key")
    # Debian 12's restic does not read RESTIC_CACERT, and its rclone fails if AWS_CA_BUNDLE is set.
    restic = f"restic --cacert {trusted}" if trusted else "restic"
    rclone = f"AWS_CA_BUNDLE= rclone --ca-cert {trusted}" if trusted else "rclone"
    return [
        "",
        "# The AWS command, boto3 and restic, in a shell:",
        f"export AWS_ACCESS_KEY_ID={key.id}",
        f"export AWS_SECRET_ACCESS_KEY={key.secret}",
        f"export AWS_ENDPOINT_URL={quote(endpoint.url)} AWS_DEFAULT_REGION={REGION}",
        *([f"export AWS_CA_BUNDLE={trusted} RESTIC_CACERT={trusted}"] if trusted else []),
        f"export RESTIC_REPOSITORY={quote(f's3:{endpoint.url}/{place}')}",
        f"# then: aws s3 ls {quote(f's3://{place}/')}    or: {restic} init",
        "",
        "# rclone, in the file that 'rclone config file' names:",
        f"[{remote}]",
        "type = s3",
        "provider = Other",
        f"endpoint = {endpoint.url}",
        f"access_key_id = {key.id}",
        f"secret_access_key = {key.secret}",
        f"# then: {rclone} ls {quote(f'{remote}:{place}')}",
    ]
