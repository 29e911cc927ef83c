"""What a new `capsa.toml` says: each setting with an example, and none of them set."""

from __future__ import annotations

from typing import Final

_HEADER: Final = """\
# The options of the last 'capsa up'. Options on the command line replace these.
# What you change here applies when the node starts again ('capsa restart'). Your comments stay. A missing setting has
# its default.
"""
ABOUT: Final = {
    "listen": ("addresses to listen on; [] means none, port 0 any free port", '["tcp://0.0.0.0:4747"]'),
    "peers": ("addresses of members to connect to first, besides those in the invite or card", '["tcp://host:4747"]'),
    "advertise": (
        "addresses that others connect to, if not those of 'listen': a public name, or a router's\n"
        "# forwarded port; [] means none",
        '["tcp://home.example.net:4747"]',
    ),
    "capacity": ('most space for files of others: bytes, or a size such as "200GB"; 0 means none', '"200GB"'),
    "zone": ("a place that may fail as a whole, such as a house", '"attic"'),
    "segment_size": ("size of the files that hold the stored blocks; smaller ones suit a small disk", '"8MiB"'),
    "preallocation": ("disk space that such a file reserves before it is needed; 0 means none", '"1MiB"'),
    "care_rate": ("most data to read and write per second while freeing disk space", '"20MB"'),
    "scrub": ("time in which everything stored here is read once, to find damage", '"30d"'),
    "repair_after": ("time without an answer after which a node's copies are made on other nodes", '"12h"'),
    "repair_share": ("most of the time that making lost copies again may use the network", '"20%"'),
    "owner_limit": (
        'most space for files of one other owner: a size, or a share of the capacity such as "25%"; "fair" means that\n'
        "# heavy users get no more once space is scarce",
        '"100GB"',
    ),
    "relay": (
        "connections to pass on at once between members that cannot reach each other; each takes up to 2 MiB of\n"
        "# memory; 0 means none",
        "32",
    ),
    "limit_upload": ("most data a second to send to other nodes; 0 means no limit", '"2MB"'),
    "limit_download": ("most data a second to receive from other nodes; 0 means no limit", '"50Mbit"'),
    "lan": ("whether to find members in the local network, and to be found there, without an address", "true"),
    "http": ('where this computer\'s programs and browsers find the node, or "off"', '"127.0.0.1:4748"'),
    "http_hosts": ("names of web servers that pass requests on to it, and encrypt them", '["files.example.net"]'),
    "log": ('how the log is written: "text", or "json" for programs', '"json"'),
    "log_file": ('file to write a log to, besides stderr; "none" means no file', '"/var/log/capsa.log"'),
    "log_size": ("size at which a new log file begins", '"10MB"'),
    "log_files": ("how many such files are kept", "5"),
    "tls_certificate": (
        "certificate (PEM) that this node shows at its wss://, https:// and grpcs:// addresses",
        '"/etc/capsa/cert.pem"',
    ),
    "tls_key": ("key (PEM) of that certificate, if it is in another file", '"/etc/capsa/key.pem"'),
    "tls_authorities": (
        "certificates (PEM) to trust at wss://, https:// and grpcs:// addresses, besides the system's",
        '"/etc/capsa/ca.pem"',
    ),
    "on_problem": ("command that is run when something is wrong, and when it is over", '["/home/ann/bin/tell-me"]'),
    "keep": (
        "folders that this node keeps by itself; or write a [[keep]] table for each, at the end of this file",
        '[{ folder = "~/Photos", every = "1d" }]',
    ),
    "forget": (
        "which snapshots of these folders to keep; without it, all",
        "{ keep_daily = 30, keep_monthly = 12 }",
    ),
}
"""For each setting what it is for, and an example."""


def template() -> str:
    """Return a file that sets nothing, and explains each setting with an example."""
    return _HEADER + "".join(f"\n# {about}\n# {name} = {example}\n" for name, (about, example) in ABOUT.items())
