"""`capsa up`: run the local node in the foreground.

[Settings](settings.md#capsatoml) explains the options in full. On Windows, the node also shuts down cleanly on
Ctrl-Break, on `taskkill` without `/F`, and at logoff or shutdown.

JSON, in the first line: `event` (`ready`), `node, listen[], pid`, and the addresses `http, s3, dav` (each null if it is
off)
"""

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
from capsa.api.home.folder import DataDirectory
from capsa.api.home.router import apply_option
from capsa.api.home.settings import LOG_FORMATS, HomeSettings, check_relay
from capsa.core.members.statements import check_name
from capsa.core.store.owner_limits import parse_limit
from capsa.core.text.quantities import parse_count, parse_rate_limit, parse_size
from capsa.frontends.cli.homes import home_root
from capsa.frontends.cli.logs.setup import level_of_environment
from capsa.frontends.cli.node_process import run_in_foreground
from capsa.frontends.cli.options import expanded
from capsa.frontends.cli.output import Screen
from capsa.frontends.http.server import http_server

_MAP_PORT: Final = "--map-port"

EXPLANATION: Final = (
    "The node is the process that stores other members' data, repairs copies and runs scheduled backups. It runs "
    "until you press Ctrl-C, run 'capsa stop', send SIGTERM or close its terminal; with nohup(1) it survives the "
    "terminal. To run it as a daemon, use 'capsa service install'. Options are saved in the file capsa.toml in the "
    "data directory. With --capacity 0, the node stores nothing for other members.\n\n"
    "If two nodes both cannot accept connections, a third member that can relays their traffic. The relay cannot read "
    "the traffic.\n\n"
    "--map-port on applies only to the router that this computer is behind when you first turn it on. To use it with "
    "another router, start the node once with --map-port off, and then with on again.\n\n"
    "--store works only for a node that has not stored anything yet, and it needs --capacity. Without "
    "--store-credentials, the access key is read from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY."
)
EXAMPLES: Final = (
    ("capsa up", "listen on port 4747, and offer up to half of the free space to other members"),
    ("capsa up --capacity 200GB --zone attic", "offer at most 200 GB, and name the location of this computer"),
    ("capsa up --store s3://pool/attic --capacity 2TB", "store this node's data in an S3 bucket"),
    ("capsa up --map-port on", "ask your router to forward the port, so that other members can connect"),
    (
        "capsa up --listen none --peer tcp://192.0.2.7:4747",
        "make only outgoing connections, for example behind a firewall",
    ),
    ("capsa up --s3 127.0.0.1:4750", "serve the S3 API to programs that have an access key (see 'capsa access')"),
    ("capsa up --dav https://0.0.0.0:4751", "serve WebDAV to file managers and phones that have an access key"),
)


def add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--listen", action="append", metavar="URL", help="address to listen on, or none (default tcp://0.0.0.0:4747)"
    )
    parser.add_argument("--peer", action="append", metavar="URL", help="a member's address to connect to first")
    parser.add_argument(
        "--advertise", action="append", metavar="URL", help="address that other nodes should connect to, or none"
    )
    parser.add_argument(
        "--capacity", metavar="SIZE", help="disk space for other members' files (default: half of the free space)"
    )
    parser.add_argument(
        "--store", metavar="s3://BUCKET/PREFIX", help="store data in an S3 bucket instead of on this disk"
    )
    parser.add_argument("--store-endpoint", metavar="URL", help="URL of the S3 service (default: Amazon)")
    parser.add_argument("--store-region", metavar="NAME", help="region of the bucket, if the service needs one")
    parser.add_argument("--store-credentials", metavar="FILE", help="file with the bucket's access key, or none")
    parser.add_argument(
        "--owner-limit", metavar="SIZE|25%", help="quota for each owner's files (default: a fair share)"
    )
    parser.add_argument(
        "--limit-upload", metavar="RATE", help="upload bandwidth limit per second, such as 2MB or 10Mbit"
    )
    parser.add_argument(
        "--limit-download", metavar="RATE", help="download bandwidth limit per second; 0 means no limit"
    )
    parser.add_argument("--lan", choices=("on", "off"), help="discover members on the local network (default: off)")
    parser.add_argument(
        _MAP_PORT, choices=("on", "off"), help="ask the current router to forward the port (default: off)"
    )
    parser.add_argument("--zone", metavar="ZONE", help="the failure domain of this computer, such as its building")
    parser.add_argument(
        "--relay",
        metavar="N",
        help="how many connections to relay for members that cannot reach each other (default: 32)",
    )
    parser.add_argument(
        "--http", metavar="ADDR|off", help="address of the web UI and the HTTP API (default: 127.0.0.1:4748)"
    )
    parser.add_argument("--s3", metavar="ADDR|off", help="address of the S3 API, such as 127.0.0.1:4750 (default: off)")
    parser.add_argument(
        "--dav", metavar="ADDR|off", help="address of the WebDAV server, such as 127.0.0.1:4751 (default: off)"
    )
    parser.add_argument("--log", choices=LOG_FORMATS, help="write the log as text, or as one JSON document per line")
    parser.add_argument("--log-file", metavar="PATH", help="also log to this file, which is rotated at 10 MB; or none")


def main(options: Namespace, screen: Screen) -> None:
    """Run the node until SIGTERM or SIGINT, or until its terminal is closed."""
    given = settings_of(options)
    level_of_environment()
    root = home_root(options)
    DataDirectory.open(root)
    if options.map_port is not None:
        apply_option(root, options.map_port == "on")
    run_in_foreground(root, given, screen, http_server, again=_without_map_port(sys.orig_argv[1:]))


def _without_map_port(words: list[str]) -> list[str]:
    """Remove `--map-port` and its value from the arguments with which the node restarts itself.

    Otherwise a restart would undo a later change of that setting in the web UI.
    """
    return [word for before, word in pairwise(["", *words]) if _MAP_PORT not in (before, word.partition("=")[0])]


def settings_of(options: Namespace) -> HomeSettings:
    """Convert the options of `capsa up` to node settings; raise `UsageError` for an invalid value."""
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
    """Return the absolute path for a file option, or an empty string if the option is empty or "none"."""
    return "" if typed in {"", NOWHERE} else str(Path(expanded(typed)).absolute())
