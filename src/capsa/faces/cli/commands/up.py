"""`up`: the home's node, in the foreground."""

from __future__ import annotations

import sys
from argparse import ArgumentParser, Namespace
from itertools import pairwise
from pathlib import Path
from typing import Final

from capsa.api.home.addresses import (
    DAV_PORT,
    NOWHERE,
    S3_PORT,
    advertised_addresses,
    check_http,
    listen_addresses,
    peer_addresses,
)
from capsa.api.home.bucket_settings import check_endpoint, check_region, check_store
from capsa.api.home.folder import Home
from capsa.api.home.router import apply_option
from capsa.api.home.settings import LOG_FORMATS, HomeSettings, check_relay
from capsa.core.members.statements import check_name
from capsa.core.store.owner_limits import parse_limit
from capsa.core.text.quantities import parse_count, parse_rate_limit, parse_size
from capsa.faces.cli.homes import home_root
from capsa.faces.cli.logs.setup import level_of_environment
from capsa.faces.cli.node_process import keep_running
from capsa.faces.cli.options import expanded
from capsa.faces.cli.output import Screen
from capsa.faces.http.server import http_server

_MAP_PORT: Final = "--map-port"

EXPLANATION: Final = (
    "It runs until Ctrl-C, 'capsa stop', SIGTERM, or the end of its terminal; with nohup(1) it keeps running then. "
    "Options are remembered in the file capsa.toml in the home. With --capacity 0 it stores nothing for others.\n\n"
    "Two nodes that accept no connections reach each other through a member that does: it passes on what it cannot "
    "read.\n\n"
    "The first --map-port on allows the router that this computer is behind. To allow another, start once with off.\n\n"
    "--store is for a node that stores nothing yet, and needs --capacity. Without --store-credentials, the key comes "
    "from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY."
)
EXAMPLES: Final = (
    ("capsa up", "listen on port 4747, and use up to half of the free space for others"),
    ("capsa up --capacity 200GB --zone attic", "use at most 200 GB, and name the place of this computer"),
    ("capsa up --store s3://pool/attic --capacity 2TB", "keep what this node stores in a bucket"),
    ("capsa up --map-port on", "at home: have the router let other members connect"),
    ("capsa up --listen none --peer tcp://192.0.2.7:4747", "behind a router: only connect to others"),
    ("capsa up --s3 127.0.0.1:4750", "let programs store files here by S3, with keys of 'capsa access'"),
    ("capsa up --dav https://0.0.0.0:4751", "be a drive for file managers and phones, with the same keys"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--listen", action="append", metavar="URL", help="address to listen on, or none (default tcp://0.0.0.0:4747)"
    )
    parser.add_argument("--peer", action="append", metavar="URL", help="a member's address to connect to first")
    parser.add_argument("--advertise", action="append", metavar="URL", help="address that others connect to, or none")
    parser.add_argument("--capacity", metavar="SIZE", help="space for others' files (default: half of the free space)")
    parser.add_argument("--store", metavar="s3://BUCKET/PREFIX", help="store in a bucket, not on this disk")
    parser.add_argument("--store-endpoint", metavar="URL", help="address of the bucket's service (default: Amazon)")
    parser.add_argument("--store-region", metavar="NAME", help="region of the bucket, if the service asks for it")
    parser.add_argument("--store-credentials", metavar="FILE", help="file with the bucket's access key, or none")
    parser.add_argument(
        "--owner-limit", metavar="SIZE|25%", help="most space for one owner's files (default: a fair share)"
    )
    parser.add_argument(
        "--limit-upload", metavar="RATE", help="most data a second to send to other nodes (2MB, 10Mbit)"
    )
    parser.add_argument("--limit-download", metavar="RATE", help="most data a second to receive from them; 0: no limit")
    parser.add_argument(
        "--lan", choices=("on", "off"), help="find members in the local network without an address (default: off)"
    )
    parser.add_argument(
        _MAP_PORT, choices=("on", "off"), help="have this router, and no other, forward the port (default: off)"
    )
    parser.add_argument("--zone", metavar="Z", help="a place that may fail as a whole, such as a house")
    parser.add_argument(
        "--relay", metavar="N", help="connections to pass on between members that cannot reach each other (default: 32)"
    )
    parser.add_argument(
        "--http", metavar="ADDR|off", help="where browsers and programs find the node (default: 127.0.0.1:4748)"
    )
    parser.add_argument(
        "--s3", metavar="ADDR|off", help="where programs that speak S3 find it, such as 127.0.0.1:4750 (default: off)"
    )
    parser.add_argument(
        "--dav", metavar="ADDR|off", help="where it is a drive by WebDAV, such as 127.0.0.1:4751 (default: off)"
    )
    parser.add_argument("--log", choices=LOG_FORMATS, help="write the log as text, or as one JSON document a line")
    parser.add_argument(
        "--log-file", metavar="PATH", help="write a log to this file, too, or none; begin anew at 10 MB"
    )


def main(options: Namespace, screen: Screen) -> None:
    """Run the node until SIGTERM or SIGINT, or until its terminal is closed."""
    given = settings_of(options)
    level_of_environment()
    root = home_root(options)
    Home.open(root)
    if options.map_port is not None:
        apply_option(root, options.map_port == "on")
    keep_running(root, given, screen, http_server, again=_without_consent(sys.orig_argv[1:]))


def _without_consent(words: list[str]) -> list[str]:
    """Return the arguments for a restart, which must not undo what the owner chose on the page meanwhile."""
    return [word for before, word in pairwise(["", *words]) if _MAP_PORT not in (before, word.partition("=")[0])]


def settings_of(options: Namespace) -> HomeSettings:
    """Return what the options say; raise `UsageError` for one that cannot be."""
    return HomeSettings(
        listen=None if options.listen is None else listen_addresses(options.listen, "--listen"),
        peers=None if options.peer is None else peer_addresses(options.peer, "--peer"),
        advertise=None if options.advertise is None else advertised_addresses(options.advertise, "--advertise"),
        capacity=None if options.capacity is None else parse_size(options.capacity),
        store=None if options.store is None else check_store(options.store),
        store_endpoint=None if options.store_endpoint is None else check_endpoint(options.store_endpoint),
        store_region=None if options.store_region is None else check_region(options.store_region),
        store_credentials=None if options.store_credentials is None else _file(options.store_credentials),
        zone=None if options.zone is None else check_name(options.zone),
        owner_limit=None if options.owner_limit is None else parse_limit(options.owner_limit),
        relay=None if options.relay is None else check_relay(parse_count(options.relay)),
        limit_upload=None if options.limit_upload is None else parse_rate_limit(options.limit_upload),
        limit_download=None if options.limit_download is None else parse_rate_limit(options.limit_download),
        lan=None if options.lan is None else options.lan == "on",
        map_port=None if options.map_port is None else options.map_port == "on",
        http=None if options.http is None else check_http(options.http, "--http"),
        s3=None if options.s3 is None else check_http(options.s3, "--s3", S3_PORT),
        dav=None if options.dav is None else check_http(options.dav, "--dav", DAV_PORT),
        log=options.log,
        log_file=None if options.log_file is None else _file(options.log_file),
    )


def _file(typed: str) -> str:
    """Return the absolute path of a file; empty for none."""
    return "" if typed in {"", NOWHERE} else str(Path(expanded(typed)).absolute())
