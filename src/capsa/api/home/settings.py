"""Read and write the settings in a data directory's `capsa.toml` (docs/reference/settings.md).

`up` saves its options there, and people may edit the file. Comments and order stay as people wrote them when a setting
changes.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from msgspec import Struct

from capsa.advice import Hint
from capsa.api.home.addresses import (
    DAV_PORT,
    NOWHERE,
    S3_PORT,
    advertised_addresses,
    check_alert_url,
    check_http,
    check_ntfy_url,
    check_public_host,
    listen_addresses,
    means_off,
    peer_addresses,
)
from capsa.api.home.backup_settings import (
    check_names,
    folder_table,
    forget_table,
    parse_command,
    parse_folders,
    parse_keep_rules,
)
from capsa.api.home.bucket_settings import check_endpoint, check_region, check_store
from capsa.api.home.folder import expand_tilde
from capsa.core.backup.records import FolderRecord
from capsa.core.backup.settings import BackupSettings
from capsa.core.members.statements import check_name
from capsa.core.quorum.requirement import Consistency
from capsa.core.snapshots.rules import KeepRules
from capsa.core.store.owner_limits import parse_limit
from capsa.core.text.charsets import decode_text
from capsa.core.text.quantities import (
    SIZE_MAX,
    check_rate_limit,
    parse_count,
    parse_duration,
    parse_percent,
    parse_rate_limit,
    parse_size,
    show_seconds,
)
from capsa.errors import CapsaError, UsageError, from_os_error
from capsa.net.tls import TlsFiles
from capsa.platform.files import open_file
from capsa.platform.status import is_symbolic_link
from capsa.stores.log import SEGMENT_SIZE
from capsa.stores.ownership import write_file
from capsa.suppression import log_suppressed, suppress_and_log

SETTINGS_FILE: Final = "capsa.toml"
_SIZE_MAX: Final = 64 * 1024
_REMEDY: Final = "Correct the file."
_BAD_LINES_MAX: Final = 20
"""How many lines with syntax errors are skipped, to read the other settings of an invalid file."""
_SEGMENT_SIZES: Final = (64 * 1024, 4 * 1024**3)
_CARE_RATES: Final = (64 * 1024, 1024**4)
_SCRUB_SECONDS: Final = (86400, 3650 * 86400)
_DRILL_SIZE_MIN: Final = 5 * 10**6
_REQUESTS_MAX: Final = 10**12
_RELAY_MAX: Final = 1000
_REPAIR_SECONDS: Final = (1, 3650 * 86400)
SHUTDOWN_SECONDS: Final = 15
_SHUTDOWN_SECONDS_MAX: Final = 3600
_DAYS_MAX: Final = 3650
_LOG_SIZES: Final = (10_000, 10**9)
_LOG_FILES: Final = (2, 100)
_COMMAND_SETTINGS: Final = ("on_problem", "before", "after", "stdin_from")
"""The settings that hold commands. No error repeats their values, which may contain passwords."""
SECRET_SETTINGS: Final = ("ntfy_url", "healthcheck_url")
LOG_FORMATS: Final = ("text", "json")
_HOST: Final = re.compile(r"[\w-]+(\.[\w-]+)*", re.ASCII)

_WORD_QUOTES: Final = " \t\r“”„«»"
"""What may surround a value that was copied from a word processor."""
_HEADER: Final = """\
# The options of the last 'capsa up'. Options on the command line replace these.
# What you change here applies when the node starts again ('capsa restart'); 'keep' and 'forget' within a minute. Your
# comments stay. A missing setting has its default.
"""
ABOUT: Final = {
    "listen": ("addresses to listen on; [] means none, port 0 any free port", '["tcp://0.0.0.0:4747"]'),
    "peers": ("addresses of members to connect to first, besides those in the invite or card", '["tcp://host:4747"]'),
    "advertise": (
        "addresses that others connect to, if not those of 'listen': a public name, or a router's\n"
        "# forwarded port; [] means none",
        '["tcp://home.example.net:4747"]',
    ),
    "capacity": ('disk space for other members\' files: bytes, or a size such as "200GB"; 0 means none', '"200GB"'),
    "zone": ("the failure domain of this computer, such as its building", '"attic"'),
    "store": ("bucket and prefix that hold the stored blocks, in place of this disk", '"s3://bucket/prefix"'),
    "store_endpoint": ("address of the bucket's service, unless that is Amazon", '"https://s3.example.net"'),
    "store_region": ("region of the bucket", '"eu-central-1"'),
    "store_credentials": (
        "file with the bucket's access key; without it, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        '"/etc/capsa/bucket-key"',
    ),
    "store_budget": ("monthly transfer limit for checking the bucket and freeing space in it", '"50GB"'),
    "store_requests": ("monthly request limit for checking the bucket and freeing space in it", "100000"),
    "segment_size": ("size of the files that hold the stored blocks; smaller ones suit a small disk", '"8MiB"'),
    "preallocation": ("disk space that such a file preallocates; 0 means none", '"1MiB"'),
    "care_rate": ("limit on the data read and written per second while freeing disk space", '"20MB"'),
    "scrub": ("period in which all data stored here is read once (scrubbed), to find damage", '"30d"'),
    "repair_after": ("how long a node may be offline before its copies are replaced on other nodes", '"12h"'),
    "repair_share": ("largest share of the time during which repairs may use the network", '"20%"'),
    "offload_when_full": ("whether a nearly full disk hands your data to your computers that have more space", "true"),
    "owner_limit": (
        'most space for files of one other owner: a size, or a share of the capacity such as "25%"; "fair" means that\n'
        "# heavy users get no more once space is scarce",
        '"100GB"',
    ),
    "bin_days": (
        "days for which all members' removed files stay here, so that they can be restored after a theft or a mistake",
        "30",
    ),
    "target_days": ("days after which a target that was not updated, such as a disk in a drawer, is overdue", "14"),
    "packs": (
        'whether new files are compressed and packed: "yes" or "no"; "auto" means "yes"',
        '"auto"',
    ),
    "consistency": (
        '"auto" uses a majority of your servers, "quorum" makes this computer one of them, and "eventual" asks nobody',
        '"eventual"',
    ),
    "relay": (
        "connections to pass on at once between members that cannot reach each other; each takes up to 2 MiB of\n"
        "# memory; 0 means none",
        "32",
    ),
    "limit_upload": ("upload bandwidth limit per second; 0 means no limit", '"2MB"'),
    "limit_download": ("download bandwidth limit per second; 0 means no limit", '"50Mbit"'),
    "pause_on_metered": ("whether backups, repair and incoming copies pause on a metered connection", "false"),
    "pause_on_battery": ("battery level below which they pause while no charger is connected; 0 means never", '"20%"'),
    "lan": ("whether to discover members on the local network, and to be discoverable there", "true"),
    "map_port": (
        "whether to ask the router to forward the port; applies only to the router in use when this is first set",
        "true",
    ),
    "public_host": ("dynamic DNS name of the router, which is advertised to other nodes", '"home.example.net"'),
    "http": ('address of the web UI and the HTTP API, or "off"', '"127.0.0.1:4748"'),
    "http_hosts": (
        "host names under which this node is reached through a proxy; for S3, buckets are their subdomains",
        '["files.example.net"]',
    ),
    "s3": ('address of the S3 API, or "off"', '"127.0.0.1:4750"'),
    "dav": ('address of the WebDAV server, or "off"', '"127.0.0.1:4751"'),
    "shutdown_timeout": ("how long running HTTP, S3 and WebDAV requests may take when the node stops", '"15s"'),
    "log": ('how the log is written: "text", or "json" for programs', '"json"'),
    "log_file": ('file to write a log to, besides stderr; "none" means no file', '"/var/log/capsa.log"'),
    "access_log": ('file with a line for each request to S3, WebDAV and HTTP, or "none"', '"access.log"'),
    "log_size": ("size at which the log file is rotated", '"10MB"'),
    "log_files": ("how many log files are kept", "5"),
    "tls_certificate": (
        "certificate (PEM) that this node shows at its wss://, https:// and grpcs:// addresses",
        '"/etc/capsa/cert.pem"',
    ),
    "tls_key": ("key (PEM) of that certificate, if it is in another file", '"/etc/capsa/key.pem"'),
    "tls_authorities": (
        "certificates (PEM) to trust at wss://, https:// and grpcs:// addresses, besides the system's",
        '"/etc/capsa/ca.pem"',
    ),
    "on_problem": ("command to run when a problem begins, and when it is resolved", '["/home/ann/bin/tell-me"]'),
    "ntfy_url": ("secret URL of an ntfy topic that is notified of problems", '"https://ntfy.sh/TOPIC"'),
    "healthcheck_url": ("secret URL that is pinged every 15 minutes while all is well", '"https://hc-ping.com/UUID"'),
    "notify": ("whether problems are shown on the desktop; by default once 'capsa web' was used", "false"),
    "passphrase_file": ("file with the passphrase, for scheduled backups and drills", '"/media/key/passphrase"'),
    "drill": ("limit on the data that the monthly drill (test restore) fetches; 0 means no drill", '"200MB"'),
    "keep": (
        "scheduled backups; or write a [[keep]] table for each, at the end of this file",
        '[{ folder = "~/Photos", every = "1d" }]',
    ),
    "forget": (
        "which snapshots of scheduled backups to keep; by default all",
        "{ keep_daily = 30, keep_monthly = 12 }",
    ),
}
"""For each setting what it is for, and an example."""
_OPTIONS: Final = tuple(name for name in ABOUT if name not in {"keep", "forget"})
"""The names of the settings that `write_settings` saves. `add_folder` writes the backup tables instead."""

_QUORUM_LINE: Final = re.compile(r"""\W*consistency\b|[^=]*=\W*quorum\W*$""")


class HomeSettings(Struct, frozen=True):
    """The parsed contents of `capsa.toml`. A field is None if the setting is absent.

    Sizes are in bytes, rates in bytes per second, durations in seconds, and `repair_share` and
    `pause_on_battery` in percent. `log_file` and `access_log` are absolute paths, or empty for none.
    `owner_limit` is a number of bytes, or a text as `parse_limit` returns it.

    The fields' docstrings describe the values as users write them. `make reference` copies them to
    docs/reference/settings.md, to which their links are relative.
    """

    listen: tuple[str, ...] | None = None
    """Up to 16 [addresses](networking.md#addresses) on which the node accepts connections from other nodes.

    With `[]` or `"none"`, it accepts none. Port 0 chooses a free port, which is reused for as long as it is free.
    Default: `["tcp://0.0.0.0:4747"]`.
    """
    peers: tuple[str, ...] | None = None
    """Members' addresses to connect to first, in addition to the addresses in the invite.

    Default: none.
    """
    advertise: tuple[str, ...] | None = None
    """The addresses that other nodes should connect to.

    With `[]` or `"none"`, no address is announced. Default: the addresses of `listen`.
    """
    capacity: int | None = None
    """The disk space for other members' data: a number of bytes, or a size such as `"200GB"` or `"10GiB"`.

    With 0, the node stores nothing for others. A value that is larger than the disk causes a warning. Default: half of
    the space that is free when the node first starts.
    """
    zone: str | None = None
    """The failure domain of this computer, such as its building.

    The copies of a block are placed in different zones. Default: none.
    """
    segment_size: int | None = None
    """The size of new segment files, in which the node stores blocks, from 64 KiB to 4 GiB.

    Disk space is freed one segment at a time, so a small disk needs small segments. In a bucket the maximum is 256 MiB,
    and the node keeps four segments in memory. Default: 1/32 of the disk, between 1 and 256 MiB; 16 MiB in a bucket.
    """
    preallocation: int | None = None
    """The disk space that a segment file reserves in advance, from 0 to the segment's full size.

    Default: `"32MiB"`.
    """
    care_rate: int | None = None
    """How many bytes per second the node may read and write when it rewrites segments to free disk space, from 64 KiB
    to 1 TiB.

    Default: `"32MiB"`.
    """
    scrub: int | None = None
    """How often the node reads all its blocks to detect damage: a duration or a number of seconds, from one day to ten
    years.

    Default: `"30d"`.
    """
    repair_after: int | None = None
    """How long a node may be offline before its copies are replaced on other nodes: a duration or a number of seconds,
    from one second to ten years.

    Only time in which this node can reach other members counts. When many nodes disappear at once, a node [assumes for
    an hour that it has been cut off itself](../design/how-it-works.md#repair); a value below 12 hours shortens that
    hour to 1/12 of the value. Default: `"12h"`.
    """
    repair_share: int | None = None
    """The share of the time in which the node may use the network to replace lost copies, to fetch a new node's share
    of the data, or to run a drill: a percentage, or a number from 1 to 100.

    A block that has only one copy left is repaired without waiting. Default: `"20%"`.
    """
    offload_when_full: bool | None = None
    """Whether this computer [hands your data to your emptier computers](cluster.md#capacity) when its disk runs full.

    The number of copies stays the same, but files can then no longer be read here without the other computers. This is
    meant for the hosts of a storage cluster. Default: `false`.
    """
    owner_limit: int | str | None = None
    """The quota for each owner: a size, or a share of `capacity` such as `"25%"`.

    Data that is already stored is never deleted because of the quota. Default: `"fair"` ([see
    below](#limits-for-owners)).
    """
    relay: int | None = None
    """How many connections this node [relays](../guides/networking.md#use-a-third-computer-as-a-relay) at the same time
    for members that cannot reach each other, from 0 to 1,000.

    A busy connection uses up to 2 MiB of memory. One member can use at most half of the connections. Default: 32.
    """
    limit_upload: int | None = None
    """The upload bandwidth per second, to all other nodes together: `"2MB"`, `"10Mbit"`, or a number of bytes.

    The minimum is 20 kB, and 0 means no limit. Default: no limit.
    """
    limit_download: int | None = None
    """The download bandwidth per second, in the same form as `limit_upload`. Default: no limit."""
    lan: bool | None = None
    """Whether to [discover members in the local network](../guides/networking.md#find-members-in-a-local-network), and
    to let them discover this node.

    Default: `false`.
    """
    http: str | None = None
    """The address of the web UI and the [HTTP API](http.md): `"127.0.0.1:4748"`, a port alone, or `"off"`.

    Default: port 4748 on this computer, or a free port.
    """
    http_hosts: tuple[str, ...] | None = None
    """The host names of [reverse proxies](http.md#behind-a-web-server) in front of this node, such as
    `["files.example.net"]`. For S3, a subdomain of such a name [is a bucket](s3.md#buckets-in-host-names).

    Default: none.
    """
    shutdown_timeout: int | None = None
    """How long running HTTP, S3 and WebDAV requests may take to finish when the node
    [stops](cluster.md#stopping-a-host): a duration or a number of seconds, from one second to one hour.

    Default: `"15s"`.
    """
    log: str | None = None
    """The format of the [log](health.md#the-log): `"text"` or `"json"`.

    Default: `"text"`.
    """
    log_file: str | None = None
    """A file to which the node logs, in addition to stderr, or `"none"`.

    Default: none.
    """
    access_log: str | None = None
    """A file that gets [one line for each request](s3.md#access-log) to S3, WebDAV and the HTTP API, or `"none"`.

    It is rotated like the log file. Default: none.
    """
    log_size: int | None = None
    """The size at which the log file is rotated, from 10 kB to 1 GB.

    Default: `"10MB"`.
    """
    log_files: int | None = None
    """How many log files are kept, from 2 to 100.

    Older files have names such as `capsa.log.1`. Default: 5.
    """
    tls_certificate: str | None = None
    """A PEM file with the certificate for this node's `wss://`, `https://` and `grpcs://` addresses.

    A relative path is relative to the data directory. Default: none.
    """
    tls_key: str | None = None
    """A PEM file with the private key of this node's TLS certificate. The key must not have a passphrase.

    Default: the file of `tls_certificate`.
    """
    tls_authorities: str | None = None
    """A PEM file with certificates that this node trusts for outgoing TLS connections, in addition to the system's
    certificates.

    Default: none.
    """
    on_problem: tuple[str, ...] | None = None
    """A command that the node [runs for each alert](health.md#the-on_problem-command), as a list of the program and its
    arguments.

    Default: none.
    """
    keep: tuple[BackupSettings, ...] | None = None
    """The [scheduled backups](../guides/backup.md#schedule-a-backup), as one `[[keep]]` table for each folder.

    Default: none.
    """
    forget: KeepRules | None = None
    """The [keep rules](#snapshots-to-keep) for the snapshots of scheduled backups, as a `[forget]` table.

    Default: all snapshots are kept.
    """
    drill: int | None = None
    """How much of your files the [monthly test restore](command-line.md#drill) fetches.

    The minimum is 5 MB, and 0 turns the drill off. The catalog and the snapshots' file lists are fetched in addition,
    at about 300 bytes per file. Default: `"200MB"`.
    """
    bin_days: int | None = None
    """For how many days this computer keeps the removed files of all members, up to 3,650.

    Members can [restore their files](../guides/recover.md#after-ransomware) from this computer during that time.
    Removed files count against `capacity` and `owner_limit`. With 0, your own removed files are deleted from this
    computer within an hour, and those of other members after one day. Default: 30.
    """
    target_days: int | None = None
    """After how many days without an update a [target](../guides/targets.md) is reported as overdue, from 1 to 3,650.

    Default: 14.
    """
    packs: str | None = None
    """Whether new files are compressed and [packed](../design/how-it-works.md#packs).

    `"auto"` and `"yes"` mean the same. `"no"` turns off packing, and also `compact`. Default: `"auto"`.
    """
    consistency: str | None = None
    """What a read or a write does while some of your computers do not answer.

    With `"auto"`, a [server](cluster.md#quorum) fails unless it reaches a majority of your servers, and any other
    computer uses [what it knows](files.md#consistency). `"quorum"` makes this computer a server even without S3, and
    `"eventual"` makes it always use what it knows. Default: `"auto"`.
    """
    passphrase_file: str | None = None
    """A file from which the node reads your passphrase, to [unlock the
    keys](backups.md#unlocking-the-keys-for-scheduled-backups) for backups and drills.

    `capsa unlock --unattended` sets it. Default: none.
    """
    s3: str | None = None
    """The address of the [S3 API](../guides/s3.md), such as `"127.0.0.1:4750"`, or `"off"`.

    Default: off.
    """
    dav: str | None = None
    """The address of the [WebDAV server](../guides/drives.md#serve-a-folder-over-webdav), such as `"127.0.0.1:4751"`,
    or `"off"`.

    Default: off.
    """
    map_port: bool | None = None
    """Whether to [ask the router to forward the port](networking.md#port-mapping).

    It applies only to the router at which you turned it on. Default: `false`.
    """
    public_host: str | None = None
    """A dynamic DNS name for your router's address.

    It is announced together with the forwarded port. Default: none.
    """
    notify: bool | None = None
    """Whether problems cause a [desktop notification](health.md#desktop-notifications).

    Default: on, once you have used `capsa web`.
    """
    store: str | None = None
    """`s3://BUCKET/PREFIX` makes the node [store its blocks in a bucket](../guides/bucket.md).

    It can be set only while the node stores no files. Default: the local disk.
    """
    store_endpoint: str | None = None
    """The URL of the S3 service.

    The setting `tls_authorities` also applies to this connection. Default: Amazon S3.
    """
    store_region: str | None = None
    """The bucket's region.

    If the service refuses a request and names another region, the node uses that region. Default: `AWS_REGION`,
    `AWS_DEFAULT_REGION`, or `us-east-1`.
    """
    store_credentials: str | None = None
    """A file that contains `aws_access_key_id`, `aws_secret_access_key` and, optionally, `aws_session_token`.

    It can be a profile of AWS or rclone, a CSV or JSON file from AWS or MinIO, the lines that Backblaze or Garage
    shows, or a shell script that sets the variables. A CSV or JSON file must contain only one key. Default: the
    [environment variables](#environment-variables).
    """
    store_budget: int | None = None
    """How many bytes the node may transfer per calendar month (UTC) to check and compact the bucket.

    Retries do not count, and neither does checking an object for which a read or a receipt has failed. Default:
    `"50GB"`.
    """
    store_requests: int | None = None
    """How many requests the node may make per month to check and compact the bucket.

    With 0, nothing is ever deleted from the bucket. Default: 100000.
    """
    pause_on_metered: bool | None = None
    """Whether scheduled backups, repair and incoming copies [pause](health.md#the-automatic-pause) on a metered
    connection.

    Default: `true`.
    """
    pause_on_battery: int | None = None
    """The battery level below which scheduled backups, repair and incoming copies pause without a charger.

    0 means never. Default: `"20%"`.
    """
    ntfy_url: str | None = None
    """The URL of an [ntfy topic](health.md#ntfy-and-health-checks) that receives alerts, or the name of a topic at
    ntfy.sh.

    Keep it secret. Default: none.
    """
    healthcheck_url: str | None = None
    """A URL that the node [pings while all is well](health.md#ntfy-and-health-checks).

    Keep it secret. Default: none.
    """

    def __repr__(self) -> str:
        shown = (f"{name}={getattr(self, name)!r}" for name in self.__struct_fields__ if name not in SECRET_SETTINGS)
        return f"HomeSettings({', '.join(shown)})"

    @property
    def scheduled(self) -> tuple[BackupSettings, ...]:
        """Return the scheduled backups that are not stopped."""
        return tuple(job for job in self.keep or () if not job.stopped)

    @property
    def tls(self) -> TlsFiles:
        return TlsFiles(self.tls_certificate or "", self.tls_key or "", self.tls_authorities or "")


_NAMES: Final = HomeSettings.__struct_fields__


def read_settings(root: Path) -> HomeSettings:
    """Read `capsa.toml`; a missing file gives empty settings. Raises `UsageError` for an invalid setting."""
    return _parse(_read(root / SETTINGS_FILE) or "", root / SETTINGS_FILE)


def read_valid_settings(root: Path) -> HomeSettings:
    """Read the settings before data is stored or removed. Raises `UsageError` if they are invalid or unreadable."""
    try:
        return read_settings(root)
    except CapsaError as error:
        raise UsageError(
            f"Nothing can be stored or removed while the settings are invalid: {error.message}", error.advice
        ) from None


def settings_or_defaults(root: Path) -> HomeSettings:
    """Read the settings; of an invalid file, those that can be read. Never decide by the result to delete anything.

    A file that seems to ask for a quorum keeps that setting, so that a typing error causes no stale answers.
    """
    try:
        return read_settings(root)
    except CapsaError as error:
        log_suppressed(error, reason="Changes are refused, and `capsa status` and `capsa doctor` report the file.")
    text = ""
    with suppress_and_log(CapsaError, reason="Nothing is known of the settings, so reads use the defaults."):
        text = _read(root / SETTINGS_FILE) or ""
    values, read = _load_valid_lines(text), dict[str, Any]()
    for name in (name for name in _NAMES if name in values):
        with suppress_and_log(CapsaError, reason="Reads use the default of this setting."):
            read[name] = _Setting(name, values[name], root / SETTINGS_FILE).parse(read)
    lines = [line.partition("#")[0].casefold() for line in text.splitlines()]
    if any(_QUORUM_LINE.match(line) and not re.search("eventual|auto", line) for line in lines):
        read["consistency"] = "quorum"
    # If the invalid line may be the endpoint, the requests for the bucket would go to Amazon instead.
    unread = (line for line in lines if line.partition("=")[0].strip() not in read)
    if any(re.search("endpoint|https?:", line) for line in unread):
        read.pop("store", None)
    return HomeSettings(**read)


def _load_valid_lines(text: str) -> dict[str, Any]:
    """Parse TOML without the lines that have syntax errors. The result is empty if there are too many of them."""
    lines = text.split("\n")
    for _ in range(_BAD_LINES_MAX):
        try:
            return tomllib.loads("\n".join(lines))
        except tomllib.TOMLDecodeError as error:
            place = re.search(r"at line (\d+)", str(error))
            del lines[int(place[1]) - 1 if place else -1]
    return {}


def write_settings(root: Path, settings: HomeSettings) -> None:
    """Save the changed settings to `capsa.toml`, atomically and durably. Fields that are None are left alone."""
    path = root / SETTINGS_FILE
    text = _read(path)
    before = HomeSettings() if text is None else _parse(text, path)
    changed = {
        name: value for name in _OPTIONS if (value := getattr(settings, name)) not in {None, getattr(before, name)}
    }
    if changed or text is None:
        _write(path, _revised(_template() if text is None else text, changed))


def add_folder(
    root: Path,
    folder: FolderRecord,
    forget: KeepRules,
    more: Mapping[str, object] | None = None,
    *,
    dry_run: bool = False,
) -> HomeSettings:
    """Add a scheduled backup to `capsa.toml` unless it is already there; return the new settings.

    The keep rules in `forget` are written only if the file has neither rules nor backups yet, so that other folders
    cannot lose snapshots. Raises `UsageError`, and writes nothing, if the file would be invalid.
    """
    # This import is deferred because it takes 12 ms.
    import tomlkit

    path = root / SETTINGS_FILE
    text = _read(path) or _template()
    before = _parse(text, path)
    if any((job.key, job.folder) == (folder.key, folder.folder) for job in before.keep or ()):
        return before
    document, table = tomlkit.parse(text), _inline(folder_table(folder, more))
    tables: dict[str, object] = {}
    if forget and before.forget is None and not before.keep:
        tables["forget"] = forget_table(forget)
    # The user has written the backups as an inline array, `keep = [{…}]`.
    if isinstance(listed := document.get("keep"), tomlkit.items.Array):
        listed.append(table)
    else:
        tables["keep"] = [table]
    return _replace(path, f"{document.as_string().rstrip()}\n\n{tomlkit.dumps(tables)}", folder.folder, dry_run=dry_run)


def change_folder(root: Path, stored_path: str, changes: Mapping[str, object]) -> None:
    """Change the settings of the scheduled backup with a given stored path. A value of None removes its setting.

    Raises `UsageError`, and writes nothing, if the file would be invalid.
    """
    # This import is deferred because it takes 12 ms.
    import tomlkit

    path = root / SETTINGS_FILE
    text = _read(path) or ""
    document: Any = tomlkit.parse(text)
    for job, table in zip(_parse(text, path).keep or (), document.get("keep", ()), strict=True):
        for name, value in _inline(changes).items() if job.key == stored_path else ():
            if value is None:
                table.pop(name, None)
            elif table.get(name) != value:
                table[name] = value
    _replace(path, document.as_string(), stored_path)


def _inline(table: Mapping[str, object]) -> dict[str, object]:
    """Convert nested tables to TOML inline tables, so that lines which a user appends belong to the outer table."""
    import tomlkit

    def line_of(inner: dict[str, object]) -> object:
        (line := tomlkit.inline_table()).update(inner)
        return line

    return {name: line_of(value) if isinstance(value, dict) else value for name, value in table.items()}


def _replace(path: Path, text: str, folder: str, *, dry_run: bool = False) -> HomeSettings:
    if len(text.encode(errors="replace")) > _SIZE_MAX or text != text.encode(errors="replace").decode():
        raise UsageError(f"{folder} cannot be added to {path}: that would be too long, or not UTF-8.")
    after = _parse(text, path)
    if not dry_run:
        _write(path, text)
    return after


def _write(path: Path, text: str) -> None:
    try:
        write_file(path.resolve(), text.encode())
    except OSError as error:
        raise from_os_error(error, f"{path} cannot be written") from None


def _read(path: Path) -> str | None:
    try:
        # A plain `open` of a FIFO would wait for a writer.
        with open(path, "rb", opener=lambda name, _: open_file(name)) as file:
            data = file.read(_SIZE_MAX + 1)
    except FileNotFoundError:
        # The settings may be on a disk that is not mounted, so they must not count as absent.
        if is_symbolic_link(path):
            raise UsageError(
                f"{path} is a link to a missing file.", "Restore that file, or correct the link."
            ) from None
        return None
    except OSError as error:
        raise from_os_error(error, f"{path} cannot be read") from None
    if len(data) > _SIZE_MAX:
        raise UsageError(f"{path} is too long.", _REMEDY)
    return decode_text(data, str(path))


def _template() -> str:
    """Return a file that sets nothing, and explains each setting with an example."""
    return _HEADER + "".join(f"\n# {about}\n# {name} = {example}\n" for name, (about, example) in ABOUT.items())


def _revised(text: str, changed: Mapping[str, object]) -> str:
    """Return the text with these settings changed, each in place of its old value or of our example."""
    # This import is deferred because it takes 12 ms, and is needed only when an option changes.
    import tomlkit

    for name in changed.keys() - tomllib.loads(text).keys():
        example = f"{name} = {ABOUT[name][1]}\n"
        revised = text.replace(f"\n# {example}", f"\n{example}", 1)
        # An example below a `[[keep]]` header stays a comment, because it would become a setting of that table.
        text = revised if name in tomllib.loads(revised) else text
    document = tomlkit.parse(text)
    document.update(changed)
    return document.as_string()


def _parse(text: str, path: Path) -> HomeSettings:
    try:
        values = tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise UsageError(f"{path} is not valid TOML: {error}.", _hint_on(text, str(error)) or _REMEDY) from None
    check_names(values, _NAMES, f"{path} has the unknown setting", "The settings are")
    read: dict[str, Any] = {}
    for name in _NAMES:
        if name in values:
            read[name] = _Setting(name, values[name], path).parse(read)
    return HomeSettings(**read)


def _hint_on(text: str, error: str) -> str:
    """Return how to correct the line that an error names, if it was copied from a word processor or a web page."""
    place = re.search(r"at line (\d+)", error)
    line = text.split("\n")[int(place[1]) - 1] if place else ""
    if "\u00a0" in line:
        return "This line has a non-breaking space: replace it with a normal one."
    name, _, value = line.partition("#")[0].partition("=")
    value = value.strip(_WORD_QUOTES)
    if not value or value[0] in "\"'[{":
        return ""
    is_secret = name.strip() in (*SECRET_SETTINGS, *_COMMAND_SETTINGS) or not name.strip().isidentifier()
    if is_secret or re.search("https?:", line):  # even under a misspelt name, a URL may be secret
        return 'Write this setting as name = "value", with straight quotes.'
    return f'Write text and sizes in straight quotes: {name.strip()} = "{value}".'


def check_relay(connections: int) -> int:
    """Validate and return the limit on concurrently relayed connections. Raises `UsageError`."""
    if not 0 <= connections <= _RELAY_MAX:
        raise UsageError(f"A node cannot relay {connections} connections.", f"Give 0 to {_RELAY_MAX:,}.")
    return connections


class _Setting(Struct, frozen=True):
    """A raw value from `capsa.toml`, with methods that parse it. Their errors name the setting and the file."""

    name: str
    value: object
    path: Path

    def parse(self, before: Mapping[str, Any]) -> object:
        """Validate the value, and convert it for `HomeSettings`. `before` contains the settings parsed so far."""
        value, path = self.value, self.path
        parsers: dict[str, Callable[[], object]] = {
            "listen": lambda: self._addresses(listen_addresses),
            "peers": lambda: self._addresses(peer_addresses),
            "advertise": lambda: self._addresses(advertised_addresses),
            "capacity": self._size,
            "zone": lambda: self._checked(check_name),
            "store": lambda: self._checked(check_store),
            "store_endpoint": lambda: self._checked(check_endpoint),
            "store_region": lambda: self._checked(check_region),
            "store_credentials": lambda: "" if value == "" else self._file(),
            "store_budget": self._size,
            "store_requests": lambda: self._count(0, _REQUESTS_MAX),
            "segment_size": lambda: self._size(*_SEGMENT_SIZES),
            "preallocation": lambda: self._size(0, before.get("segment_size", SEGMENT_SIZE)),
            "care_rate": lambda: self._size(*_CARE_RATES),
            "scrub": lambda: self._duration(*_SCRUB_SECONDS),
            "shutdown_timeout": lambda: self._duration(1, _SHUTDOWN_SECONDS_MAX),
            "repair_after": lambda: self._duration(*_REPAIR_SECONDS),
            "repair_share": lambda: self._within(self._number(parse_percent, "a percentage"), 1, 100, "1 to 100 %"),
            "offload_when_full": self._switch,
            "owner_limit": self._owner_limit,
            "bin_days": lambda: self._count(0, _DAYS_MAX),
            "target_days": lambda: self._count(1, _DAYS_MAX),
            "packs": self._packs,
            "consistency": lambda: self._expect(value in tuple(Consistency), "is not auto, quorum or eventual"),
            "relay": lambda: self._count(0, _RELAY_MAX),
            "limit_upload": self._rate_limit,
            "limit_download": self._rate_limit,
            "pause_on_metered": self._switch,
            "pause_on_battery": lambda: self._within(self._number(parse_percent, "a percentage"), 0, 100, "0 to 100 %"),
            "lan": self._switch,
            "map_port": self._switch,
            "public_host": lambda: self._checked(check_public_host),
            "http": lambda: check_http(self._text(), f"http in {path}:"),
            "s3": lambda: check_http(self._text(), f"s3 in {path}:", S3_PORT),
            "dav": lambda: check_http(self._text(), f"dav in {path}:", DAV_PORT),
            "http_hosts": self._hosts,
            "log": lambda: self._expect(value in LOG_FORMATS, f"is neither {' nor '.join(LOG_FORMATS)}"),
            "log_file": lambda: "" if means_off(value) else self._file(),
            "access_log": lambda: "" if means_off(value) else self._file(),
            "log_size": lambda: self._size(*_LOG_SIZES),
            "log_files": lambda: self._count(*_LOG_FILES),
            "tls_certificate": self._file,
            "tls_key": self._file,
            "tls_authorities": self._file,
            "on_problem": lambda: parse_command(value, path),
            "ntfy_url": lambda: "" if value is False else self._checked(check_ntfy_url),
            "healthcheck_url": lambda: "" if value is False else self._checked(check_alert_url),
            "notify": self._switch,
            "drill": self._drill,
            "passphrase_file": lambda: "" if value == "" else self._file(),
            "keep": lambda: parse_folders(value, path),
            "forget": lambda: parse_keep_rules(value, path),
        }
        return parsers[self.name]()

    def _error(self, problem: str, hint: Hint = "") -> UsageError:
        hint = hint or f"Write it like {self.name} = {ABOUT[self.name][1]}."
        return UsageError(f"{self.name} in {self.path} {problem}", hint)

    def _expect(self, valid: bool, problem: str) -> object:
        if not valid:
            raise self._error(f"{problem}.")
        return self.value

    def _switch(self) -> object:
        return self._expect(isinstance(self.value, bool), "is neither true nor false")

    def _packs(self) -> object:
        if isinstance(self.value, bool):
            return "yes" if self.value else "no"
        return self._expect(self.value in ("auto", "yes", "no"), "is not auto, yes or no")

    def _text(self) -> str:
        if not isinstance(self.value, str):
            raise self._error("is not text.")
        return self.value

    def _checked[T](self, check: Callable[[str], T]) -> T:
        text = self._text()
        try:
            return check(text)
        except UsageError as error:
            raise self._error(f"cannot be used: {error.message}", error.advice) from None

    def _addresses(self, check: Callable[[list[str], str, set[str]], tuple[str, ...]]) -> tuple[str, ...]:
        urls = [NOWHERE] if self.value == NOWHERE else self.value
        if not isinstance(urls, list) or not all(isinstance(url, str) for url in urls):
            raise self._error("is not a list of addresses.")
        # Any plug-in may be named. Otherwise all settings would become unreadable when one is uninstalled.
        schemes = {url.strip().lower().partition("://")[0] for url in urls if "://" in url}
        try:
            return check(urls, self.name, schemes)
        except UsageError as error:
            raise UsageError(f"{self.path}: {error.message}", error.advice) from None

    def _hosts(self) -> tuple[str, ...]:
        hosts = self.value
        if not isinstance(hosts, list) or not all(isinstance(host, str) and _HOST.fullmatch(host) for host in hosts):
            raise self._error("is not a list of names.", 'Write it like ["files.example.net"].')
        return tuple(host.lower() for host in hosts)

    def _file(self) -> str:
        """Parse the value as a file path. A relative path is relative to the data directory."""
        if not isinstance(self.value, str) or not self.value or "\0" in self.value:
            raise self._error("is not the path of a file.")
        return str(self.path.parent / self._checked(expand_tilde))

    def _owner_limit(self) -> int | str:
        return self._checked(parse_limit) if isinstance(self.value, str) else self._size()

    def _drill(self) -> int:
        size = 0 if self.value is False or self.value == "off" else self._size()
        return size and self._within(size, _DRILL_SIZE_MIN, SIZE_MAX, "0, or 5MB at least")

    def _rate_limit(self) -> int:
        rate = self._number(parse_rate_limit, "a rate")
        try:
            return check_rate_limit(rate)
        except UsageError as error:
            raise self._error("is out of range.", error.advice) from None

    def _size(self, low: int = 0, high: int = SIZE_MAX) -> int:
        bounds = f"{low:,} to {high:,} bytes" if high < SIZE_MAX else ""
        return self._within(self._number(parse_size, "a size"), low, high, bounds)

    def _duration(self, low: int, high: int) -> int:
        bounds = f"{show_seconds(low)} to {show_seconds(high)}"
        return self._within(self._number(parse_duration, "a duration"), low, high, bounds)

    def _count(self, low: int, high: int) -> int:
        return self._within(self._number(parse_count, "a whole number"), low, high, f"{low} to {high:,}")

    def _within(self, number: int, low: int, high: int, bounds: str) -> int:
        if not low <= number <= high:
            raise self._error("is out of range.", bounds and f"Give {bounds}.")
        return number

    def _number(self, parse: Callable[[str], int], what: str) -> int:
        """Return a whole number, or what a text such as `30d` stands for."""
        if isinstance(self.value, str):
            try:
                return parse(self.value)
            except UsageError as error:
                raise self._error(f"cannot be used: {error.message}") from None
        if not isinstance(self.value, int) or isinstance(self.value, bool):
            raise self._error(f"is not {what}.")
        return self.value
