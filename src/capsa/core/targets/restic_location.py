"""Translate the location of a restic repository into capsa's notation, for the advice of a refusal.

The forms are those of restic's manual, "Preparing a new repository". A location can contain a password, so a
translation is made only of parts that match strict patterns. Any other text gets no translation.
"""

from __future__ import annotations

import re
from typing import Final

from msgspec import Struct

from capsa.advice import Advice, advise
from capsa.core.target_kinds import RCLONE_KIND, S3_KIND, SFTP_KIND
from capsa.core.targets.sftp_location import parse_sftp_location
from capsa.errors import UsageError
from capsa.shell import quote, quote_all

_LENGTH_MAX: Final = 1024
_BUCKET: Final = re.compile(
    r"(?i:s3):(?P<slashes>//)?(?:(?P<scheme>(?i:https?))://)?(?:[^/]*@)?"
    r"(?P<host>[A-Za-z0-9][A-Za-z0-9_.-]*|\[[0-9a-fA-F:.]+\])(?P<port>:[0-9]{1,5})?"
    r"/+(?P<path>[A-Za-z0-9_][\w ./=-]*)"
)
_SERVICE_HOST: Final = re.compile(
    r"localhost|[0-9.]+|\[.+|(s3|minio)([.-].+)?\.[^.]+\.[^.]+"
    r"|.+\.(amazonaws|backblazeb2|cloudflarestorage|digitaloceanspaces|googleapis|linodeobjects|your-objectstorage)\.com"
)
"""The names that stand for a server rather than for a bucket. Other names with dots, such as a domain, are buckets."""
_AMAZON: Final = re.compile(r"s3(?:[.-](?:dualstack\.)?(?P<region>[a-z]{2}(?:-[a-z]+)+-[0-9]))?\.amazonaws\.com")
_SSH: Final = re.compile(r"(?:(?i:sftp):|(?=[^:]+@))(?P<server>[^/:]+):(?![0-9]+/)(?P<path>[^:@]*)")
"""restic's `sftp:user@host:path`, and scp's `user@host:path`. Digits before a slash are probably meant as a port."""
_CLOUD: Final = re.compile(r"(?P<scheme>[a-z0-9]+):(?P<bucket>\w[\w.-]*)(?:[:/](?P<path>[\w ./=-]*))?")
_RCLONE_TYPES: Final = {"b2": "b2", "azure": "azureblob", "gs": "google cloud storage", "swift": "swift"}
"""The type of rclone's remote for each service that restic reaches by itself, and capsa only through rclone."""
_LOCAL: Final = re.compile(r"local:(?P<path>(?:[A-Za-z]:)?[^:@]+)")


class BucketSpelling(Struct, frozen=True):
    """A location in a bucket, divided into the parts that capsa takes separately."""

    location: str
    endpoint: str
    """The URL of the service; empty for Amazon S3."""
    region: str
    """The region, if the host name of Amazon S3 contains one."""

    def advise(self, option_prefix: str) -> Advice:
        """Show what to type instead. The names of the command's options begin with `option_prefix`, such as `--`."""
        words, fields = [self.location], [f"{self.location} as the address"]
        if self.endpoint:
            words += [f"{option_prefix}endpoint", self.endpoint]
            fields.append(f"{self.endpoint} as the address of the bucket's service")
        if self.region:
            words += [f"{option_prefix}region", self.region]
            fields.append(f"{self.region} as the region")
        return advise(
            "In its place, write: {words}", web="Enter {fields}.", words=quote_all(words), fields=", and ".join(fields)
        )


def translate_bucket(text: str) -> BucketSpelling | None:
    """Translate `s3:SERVER/BUCKET/PREFIX`, without any keys in it; None if the text does not have that form.

    restic also accepts `s3://SERVER/BUCKET`, which is capsa's own form unless the first name is clearly a server's.
    """
    if not (found := _match(_BUCKET, text)):
        return None
    host, port = found["host"].lower(), found["port"] or ""
    if found["slashes"] and not (found["scheme"] or port or _SERVICE_HOST.fullmatch(host)):
        return None
    location = S3_KIND.prefix + found["path"].rstrip("/")
    if amazon := _AMAZON.fullmatch(host + port):
        return BucketSpelling(location, "", amazon["region"] or "")
    return BucketSpelling(location, f"{(found['scheme'] or 'https').lower()}://{host}{port}", "")


def advise_on_server(text: str) -> Advice:
    """Show capsa's spelling of `sftp:USER@HOST:PATH` or `USER@HOST:PATH`; empty advice for any other text."""
    if not (found := _match(_SSH, text)):
        return Advice()
    path = found["path"]
    if not path.startswith("/"):
        path = f"/{path}" if path.partition("/")[0] == "~" else f"/~/{path}"
    try:
        return advise_to_write(str(parse_sftp_location(f"{SFTP_KIND.prefix}{found['server']}{path}")))
    except UsageError:
        return Advice()


def advise_on_cloud(text: str) -> Advice:
    """Show how to reach a location such as `b2:BUCKET:PATH` through rclone; empty advice for any other text."""
    if not (found := _match(_CLOUD, text)) or found["scheme"] not in _RCLONE_TYPES:
        return Advice()
    remote, path = found["scheme"], (found["path"] or "").strip("/")
    setup = f"Create a remote with 'rclone config', with the name {remote} and the type '{_RCLONE_TYPES[remote]}'."
    return setup + advise_to_write(f"{RCLONE_KIND.prefix}{remote}:{found['bucket']}/{path}".rstrip("/"))


def advise_on_folder(text: str) -> Advice:
    """Show the folder of `local:PATH`; empty advice for any other text."""
    found = _match(_LOCAL, text)
    return advise_to_write(found["path"]) if found else Advice()


def advise_to_write(location: str) -> Advice:
    """Recommend a location in place of the typed one. It ends the advice, so that it is easy to copy."""
    return advise("In its place, write: {word}", web="In its place, enter {text}", word=quote(location), text=location)


def _match(pattern: re.Pattern[str], text: str) -> re.Match[str] | None:
    return pattern.fullmatch(text.strip()) if len(text) <= _LENGTH_MAX and text.strip().isprintable() else None
