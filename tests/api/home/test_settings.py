from __future__ import annotations

import os
from pathlib import Path

import pytest
from msgspec.structs import replace

from capsa.api.home.folder import home_folder
from capsa.api.home.settings import HomeSettings, add_folder, read_settings, settings_or_defaults, write_settings
from capsa.core.backup.records import FolderRecord
from capsa.core.backup.settings import BackupSettings
from capsa.core.files.mirror import MirrorLimit
from capsa.core.snapshots.rules import KEEP_ALL, KeepRules
from capsa.errors import UsageError
from capsa.net.tls import TlsFiles


@pytest.mark.parametrize(
    "options",
    [
        HomeSettings(),
        HomeSettings(listen=(), peers=(), advertise=(), capacity=0, zone=""),
        HomeSettings(
            ("tcp://0.0.0.0:4747", "tcp://[::1]:0"),
            ("tcp://a:1",),
            ("tcp://b.example:2",),
            2**62,
            'Søren\'s "attic" 🏠 # \\',
            segment_size=2**16,
            preallocation=2**16,
            care_rate=10**9,
            scrub=86400,
            repair_share=35,
            owner_limit="25%",
            relay=0,
            limit_upload=2 * 10**6,
            limit_download=0,
            lan=True,
        ),
    ],
)
def test_what_was_remembered_is_read_again(tmp_path: Path, options: HomeSettings) -> None:
    write_settings(tmp_path, options)
    assert read_settings(tmp_path) == options


def test_nothing_is_remembered_at_first(tmp_path: Path) -> None:
    assert read_settings(tmp_path) == HomeSettings()


def test_people_may_write_sizes_as_they_say_them(tmp_path: Path) -> None:
    (tmp_path / "capsa.toml").write_text('capacity = "200GB"\n')
    assert read_settings(tmp_path).capacity == 200 * 10**9
    (tmp_path / "capsa.toml").write_text('segment_size = "8MiB"\npreallocation = "1MiB"\nscrub = "30d"\n')
    assert read_settings(tmp_path) == HomeSettings(segment_size=2**23, preallocation=2**20, scrub=30 * 86400)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_file_is_read_however_an_editor_saved_it(tmp_path: Path, encoding: str) -> None:
    (tmp_path / "capsa.toml").write_text('zone = "Köln"  # here\n', encoding=encoding)
    assert read_settings(tmp_path) == HomeSettings(zone="Köln")
    write_settings(tmp_path, HomeSettings(zone="Bonn"))
    assert (tmp_path / "capsa.toml").read_text(encoding="utf-8") == 'zone = "Bonn"  # here\n'


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("capasity = 1", "'capacity'"),
        ("zone = 'attic'\r\ncapacity = 200MB  # at most", 'capacity = "200MB"'),
        ('capacity =\u00a0"200MB"', "non-breaking space"),
        ("zone = “my attic”", 'zone = "my attic"'),
        ("smtp = 1", "listen, peers, advertise, capacity, zone"),
        ("capacity = -1", "200GB"),
        ("capacity = true", "200GB"),
        ("capacity = 'much'", "200GB"),
        ("listen = 'tcp://a:1'", "listen ="),
        ("peers = [1]", "peers ="),
        ("zone = 3", "zone ="),
        ('zone = "\\u202e"', "control"),
        ("zone = ", "Correct"),
        ("capacity = 99999999999999999999", "200GB"),
        ("segment_size = 65535", "65,536"),
        ("segment_size = '4.1GiB'", "4,294,967,296"),
        ("segment_size = true", "8MiB"),
        ("segment_size = 'small'", "8MiB"),
        ("preallocation = -1", "Give 0 to"),
        ("preallocation = '257MiB'", "268,435,456"),
        ("preallocation = '2MiB'\nsegment_size = '1MiB'", "1,048,576"),
        ("care_rate = 0", "65,536"),
        ("repair_share = 0", "1 to 100"),
        ("owner_limit = 'half'", "25%"),
        ("owner_limit = '101%'", "25%"),
        ("owner_limit = -1", "100GB"),
        ("owner_limit = 0.5", "100GB"),
        ("lan = 'on'", "lan = true"),
        ("limit_upload = 500", "20.0 kB or more"),
        ("limit_upload = 'fast'", "2MB"),
        ("limit_download = -1", "10Mbit"),
        ("limit_download = true", "50Mbit"),
        ("repair_share = '101 %'", "1 to 100"),
        ("relay = 1001", "0 to 1,000"),
        ("relay = -1", "0 to 1,000"),
        ("relay = true", "relay = 32"),
        ("relay = 'many'", "relay = 32"),
        ("repair_share = 'half'", "20%"),
        ("repair_share = 0.5", "20%"),
        ("scrub = '1h'", "24 h"),
        ("scrub = '11y'", "3650 days"),
        ("scrub = 'often'", "30d"),
        ("scrub = 1.5", "30d"),
        ("tls_certificate = true", "cert.pem"),
        ("tls_key = ''", "key.pem"),
        ("listen = ['unix://a:1']", "tcp://host:port"),
        ("listen = ['none', 'tcp://a:1']", "Leave out"),
        ("advertise = ['tcp://0.0.0.0:4747']", "home.example.net"),
        ("advertise = ['tcp://a:0']", "home.example.net"),
        ("peers = ['tcp://[::]:1']", "home.example.net"),
        (f"advertise = {[f'tcp://h{number}:1' for number in range(17)]}", "fewer"),
        (f"peers = ['tcp://{'h' * 260}:1']", "256"),
        ("x" * 70000, "Correct"),
        ("keep = '~/Photos'", "[[keep]]"),
        ("[[keep]]\nkey = 'a'", "folder ="),
        ("[[keep]]\nfolder = 'Photos'", '"~/Photos"'),
        ("[[keep]]\nfolder = '/a'\nzone = 'attic'", "above the first"),
        ("[[keep]]\nfolder = '/a'\nexcludes = []", "'exclude'"),
        ("[[keep]]\nfolder = '/a'\nexclude = '*.tmp'", '["*.tmp"]'),
        ("[[keep]]\nfolder = '/a'\nevery = '1s'", "1 min"),
        ("[[keep]]\nfolder = '/a'\nat = '25:00'", '"03:00"'),
        ("[[keep]]\nfolder = '/a'\nat = '3:00'\nevery = '1d'", "Leave out"),
        ("[[keep]]\nfolder = '/a'\nwatch = 1", "watch = true"),
        ("[[keep]]\nfolder = '/a'\nmirror = true\nmirror_max = 'much'", 'mirror_max = "30%"'),
        ("[[keep]]\nfolder = '/a'\n[[keep]]\nfolder = '/b'\nkey = 'a/b'", "its own name"),
        ("[[keep]]\nfolder = '/'", "photos"),
        ("forget = 3", "[forget]"),
        ("[forget]\nkeep_dayly = 3", "'keep_daily'"),
        ("[forget]\nkeep_daily = 3.5", "keep_daily = 30"),
        ("[forget]\nkeep_daily = -1", "numbers"),
        ("[forget]\nkeep_within = '6m'", "6mo"),
        ("[forget]\nkeep_within = 30", "30d"),
        ("on_problem = 'mail ann'", "list of words"),
        ("on_problem = ['']", "list of words"),
    ],
)
def test_what_cannot_be_understood_is_a_usage_error_that_helps(tmp_path: Path, text: str, hint: str) -> None:
    (tmp_path / "capsa.toml").write_text(text)
    with pytest.raises(UsageError) as caught:
        read_settings(tmp_path)
    assert hint in caught.value.hint
    assert "capsa.toml" in caught.value.message


def test_options_stay_outside_the_folders_to_keep(tmp_path: Path) -> None:
    write_settings(tmp_path, HomeSettings())
    template = (tmp_path / "capsa.toml").read_text()
    (tmp_path / "capsa.toml").write_text(
        f'[[keep]]\nfolder = "/a"\nat = 03:30:00\nmirror = true\nmirror_max = 40\n{template}'
    )
    write_settings(tmp_path, HomeSettings(zone="attic", lan=True))
    photos = BackupSettings("/a", "a", at=210, mirror=MirrorLimit(count=40))
    assert read_settings(tmp_path) == HomeSettings(zone="attic", lan=True, keep=(photos,))


def test_rules_for_snapshots_are_read(tmp_path: Path) -> None:
    (tmp_path / "capsa.toml").write_text('[forget]\nkeep_daily = 30\nkeep_yearly = "unlimited"\nkeep_within = "2w"\n')
    assert read_settings(tmp_path).forget == KeepRules(daily=30, yearly=KEEP_ALL, within=14 * 86400)


@pytest.mark.parametrize("text", ['listen = "none"', 'listen = ["none"]', "listen = []"])
def test_nowhere_is_written_in_several_ways(tmp_path: Path, text: str) -> None:
    (tmp_path / "capsa.toml").write_text(text)
    assert read_settings(tmp_path).listen == ()


EDITED = """\
# My node.
zone = "attic # two"   # the house

"capacity" = "200GB"  # all that there is
listen = [
    "tcp://0.0.0.0:4747",  # everywhere
]
# the end"""


def test_comments_and_order_stay_where_a_person_put_them(tmp_path: Path) -> None:
    (tmp_path / "capsa.toml").write_text(EDITED)
    before = read_settings(tmp_path)
    write_settings(tmp_path, replace(before, zone="cellar", listen=(), peers=("tcp://a:1",)))
    assert (
        (tmp_path / "capsa.toml").read_text()
        == """\
# My node.
zone = "cellar"   # the house

"capacity" = "200GB"  # all that there is
listen = []
# the end
peers = ["tcp://a:1"]
"""
    )


def test_a_file_that_says_so_already_is_left_alone(tmp_path: Path) -> None:
    (tmp_path / "capsa.toml").write_text(EDITED)
    before = (tmp_path / "capsa.toml").stat()
    write_settings(tmp_path, read_settings(tmp_path))
    after = (tmp_path / "capsa.toml").stat()
    assert (after.st_ino, after.st_mtime_ns) == (before.st_ino, before.st_mtime_ns)


@pytest.mark.parametrize(
    "text",
    [
        'zone = """\\\n  listen = []"""\ncapacity = 1\n',
        '"z\\u006fne" = "attic"\n',
        "listen = [\n'tcp://a:1', # capacity = 3\n'tcp://b:2']\n",
    ],
)
def test_however_a_file_was_written_it_says_what_it_is_to_say(tmp_path: Path, text: str) -> None:
    (tmp_path / "capsa.toml").write_text(text)
    wanted = HomeSettings(("tcp://a:1",), (), (), 5, "cellar")
    write_settings(tmp_path, wanted)
    assert read_settings(tmp_path) == wanted


def test_every_setting_is_explained_in_a_new_file_and_set_in_its_place(tmp_path: Path) -> None:
    write_settings(tmp_path, HomeSettings(capacity=7))
    lines = (tmp_path / "capsa.toml").read_text().splitlines()
    for name in HomeSettings.__struct_fields__:
        assert sum(line.removeprefix("# ").startswith(f"{name} = ") for line in lines) == 1
    write_settings(tmp_path, HomeSettings(capacity=7, zone="attic"))
    changed = (tmp_path / "capsa.toml").read_text().splitlines()
    assert [line for line in changed if line not in lines] == ['zone = "attic"']
    assert len(changed) == len(lines)


def test_a_link_to_a_file_elsewhere_stays_one(tmp_path: Path) -> None:
    (tmp_path / "elsewhere.toml").write_text("capacity = 1\n")
    (tmp_path / "capsa.toml").symlink_to("elsewhere.toml")
    write_settings(tmp_path, HomeSettings(capacity=2))
    assert (tmp_path / "capsa.toml").is_symlink()
    assert (tmp_path / "elsewhere.toml").read_text() == "capacity = 2\n"


def test_lines_end_as_they_did(tmp_path: Path) -> None:
    (tmp_path / "capsa.toml").write_bytes(b'"z\\u006fne" = "attic"  # here\r\n# the end\r\n')
    write_settings(tmp_path, HomeSettings(zone="cellar"))
    assert (tmp_path / "capsa.toml").read_bytes() == b'"z\\u006fne" = "cellar"  # here\r\n# the end\r\n'


def test_a_fifo_in_its_place_is_not_waited_for(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "capsa.toml")
    assert read_settings(tmp_path) == HomeSettings()


@pytest.mark.parametrize("text", ["35", "'35%'", "' 35 % '"])
def test_a_share_is_a_percentage(tmp_path: Path, text: str) -> None:
    (tmp_path / "capsa.toml").write_text(f"repair_share = {text}\n")
    assert read_settings(tmp_path).repair_share == 35


def test_files_are_meant_from_the_home(tmp_path: Path) -> None:
    (tmp_path / "capsa.toml").write_text("tls_certificate = 'cert.pem'\ntls_key = '/etc/key.pem'\n")
    settings = read_settings(tmp_path)
    assert settings.tls == TlsFiles(certificate=str(tmp_path / "cert.pem"), key="/etc/key.pem")


@pytest.mark.parametrize(
    "before",
    [
        "# mine\r\nzone = 'attic' # upstairs",
        "keep = [{ folder = '/a' }]  # mine\n",
        "[[keep]]\nfolder = '/a'  # mine\n\n[forget]\nkeep_last = 3\n",
        "keep = []  # mine\n",
    ],
)
def test_a_folder_is_added_once_and_comments_stay(tmp_path: Path, before: str) -> None:
    (tmp_path / "capsa.toml").write_text(before)
    old = read_settings(tmp_path)
    folder = FolderRecord('/b/"c"\\\n', "b", 5400, exclude=("x\x7f", "'"), mirror_max="400")
    for _ in range(2):
        new = add_folder(tmp_path, folder, KeepRules(daily=30, within=360))
    assert new == read_settings(tmp_path) and "# mine" in (tmp_path / "capsa.toml").read_text()
    added = BackupSettings(folder.folder, "b", 5400, exclude=folder.exclude, named=True, mirror=MirrorLimit(count=400))
    assert new.keep == (*(old.keep or ()), added)
    assert new.forget == (old.forget if old.keep else KeepRules(daily=30, within=360))
    write_settings(tmp_path, HomeSettings(relay=3))
    assert (read_settings(tmp_path).relay, read_settings(tmp_path).keep) == (3, new.keep)


@pytest.mark.parametrize(
    "folder",
    [
        FolderRecord("/b", "a/b"),
        FolderRecord("/b", "b", mirror_max="all"),
        FolderRecord("/b", "b", exclude=("x" * 70_000,)),
        FolderRecord("/caf\udce9", "b"),
    ],
)
def test_a_folder_that_would_spoil_the_file_is_not_added(tmp_path: Path, folder: FolderRecord) -> None:
    (tmp_path / "capsa.toml").write_text(before := "[[keep]]\nfolder = '/a'\n")
    with pytest.raises(UsageError):
        add_folder(tmp_path, folder, KeepRules())
    assert (tmp_path / "capsa.toml").read_text() == before


def test_the_home_folder_of_an_unknown_user_is_one_sentence(tmp_path):
    (tmp_path / "capsa.toml").write_text('log_file = "~capsa.log"\n')
    with pytest.raises(UsageError, match=r"log_file .* unknown user"):
        read_settings(tmp_path)
    with pytest.raises(UsageError, match="unknown user"):
        home_folder("~capsa.log/home")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ('consistency = "quorum"\ncapacty = 1', "quorum"),
        ('consistancy = "quorum"', "quorum"),
        ('Consistency = "quorom"', "quorum"),
        ("consistency = quorum", "quorum"),
        ('consistency = "eventual"  # not quorum\ncapacty = 1', "eventual"),
        ('# consistency = "quorum"\ncapacty = 1', None),
        ('zone = "the quorum room"\ncapacty = 1', None),
    ],
)
def test_an_invalid_file_that_asks_for_a_quorum_keeps_that_setting(tmp_path, text, expected):
    (tmp_path / "capsa.toml").write_text(text)
    assert settings_or_defaults(tmp_path).consistency == expected
