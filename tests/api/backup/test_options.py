"""An option of `backup` has one name, by which it passes from the command line to `capsa.toml` and to the network."""

from __future__ import annotations

import tomllib
from argparse import ArgumentParser
from pathlib import Path

import pytest

from capsa.api.backup.arguments import BackupArguments
from capsa.api.home.backup_settings import KEEP_SETTINGS, folder_table, parse_folders
from capsa.core.backup.records import FolderRecord
from capsa.core.backup.settings import BackupSettings
from capsa.errors import UsageError
from capsa.frontends.cli.commands.backup import add_options

LOCAL = {"before", "after", "stdin_from", "stopped", "movable"}
"""The settings that are not stored for the owner's other computers."""
TABLE = {"folder": "~/Documents", "key": "Documents", "mirror": True}


def parse(table):
    [settings] = parse_folders([table], Path("capsa.toml"))
    return settings


def test_every_field_of_the_settings_can_be_written_in_a_keep_table():
    assert set(BackupSettings.__struct_fields__) - {"named"} == KEEP_SETTINGS.keys() - {"mirror_max"}


def test_every_argument_is_an_option_of_the_command():
    add_options(parser := ArgumentParser())
    options = vars(parser.parse_args([])).keys()
    assert BackupArguments.__annotations__.keys() - options == {"keep"}, "add it to the command's add_options"
    assert (options & KEEP_SETTINGS.keys()) - BackupArguments.__annotations__.keys() == {"key"}


@pytest.mark.parametrize("name", KEEP_SETTINGS)
def test_a_setting_survives_being_saved(name):
    given = tomllib.loads(f"{name} = {KEEP_SETTINGS[name].example}")
    settings = parse(TABLE | given)
    written = folder_table(FolderRecord.of(settings, settings.folder), {one: getattr(settings, one) for one in LOCAL})
    assert name in written, "add the field to the end of FolderRecord, and give an example that is not the default"
    assert parse(written) == settings


def test_commands_and_local_state_are_not_stored_in_the_network():
    assert LOCAL.isdisjoint(FolderRecord.__struct_fields__)


@pytest.mark.parametrize("name", KEEP_SETTINGS)
def test_a_value_of_the_wrong_type_is_refused(name):
    with pytest.raises(UsageError, match=f"^{name} "):
        parse(TABLE | {name: [[]]})
