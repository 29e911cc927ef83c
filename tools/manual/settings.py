"""The reference of `capsa.toml`, from the docstrings of the settings and the options of `capsa up`."""

from __future__ import annotations

import json
from typing import Final

from capsa.api.home.backup_settings import KEEP_SETTINGS
from capsa.api.home.settings import HomeSettings
from capsa.core.backup.settings import BackupSettings
from capsa.frontends.cli.manual.syntax import arguments_of
from tools.manual.definitions import fields
from tools.manual.markup import blocks, table

_SECTIONS: Final = {
    "Connections": ("listen", "advertise", "peers", "map_port", "public_host", "lan", "relay", "limit_", "pause_"),
    "Storage": ("capacity", "owner_limit", "bin_days", "zone", "packs", "segment_size", "preallocation", "care_rate"),
    "Checks and repair": ("scrub", "repair_", "drill", "target_days"),
    "Storing blocks in a bucket": ("store",),
    "The web UI, HTTP, S3 and WebDAV": ("http", "s3", "dav", "tls_"),
    "Alerts and the log": ("ntfy_url", "healthcheck_url", "notify", "on_problem", "log"),
    "Backups": ("keep", "forget", "passphrase_file"),
    "Other settings": ("",),
}
"""The beginnings of the names of the settings in each section. A setting belongs to the first section that fits."""


def node_settings() -> str:
    """Return the tables of the top-level settings."""
    options = {flag[2:].replace("-", "_"): f"`{flag}`" for argument in arguments_of("up") for flag in argument.flags}
    options["peers"] = options["peer"]
    rows: dict[str, list[tuple[str, ...]]] = {title: [] for title in _SECTIONS}
    for field in fields(HomeSettings):
        if field.name in HomeSettings.__struct_fields__:
            title = next(title for title, prefixes in _SECTIONS.items() if field.name.startswith(prefixes))
            meaning, default = _meaning_and_default(field.name, field.description)
            rows[title].append((f"`{field.name}`", options.get(field.name, ""), meaning, default))
    header = ("Setting", "Option of `up`", "Meaning", "Default")
    return blocks(*(blocks(f"### {title}", table(header, body)) for title, body in rows.items() if body))


def backup_settings() -> str:
    """Return the table of the settings in a `[[keep]]` table."""
    docstrings = {field.name: field.description for field in fields(BackupSettings)}
    defaults = BackupSettings("", "")
    rows = []
    for name, setting in KEEP_SETTINGS.items():
        if setting.is_valid is None:
            meaning, default = _meaning_and_default(name, setting.about)
        else:
            value = getattr(defaults, name)
            meaning, default = docstrings[name], "none" if value in (None, "", ()) else f"`{json.dumps(value)}`"
        rows.append((f"`{name}`", meaning, default, f"`{setting.example}`"))
    return table(("Setting in `[[keep]]`", "Meaning", "Default", "Example"), rows)


def _meaning_and_default(name: str, description: str) -> tuple[str, str]:
    meaning, found, default = description.rpartition("Default:")
    if not found:
        raise ValueError(f"The setting {name} needs a description that ends with 'Default: VALUE.'")
    return meaning, default.removesuffix(".")
