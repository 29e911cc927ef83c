"""No serialised form of a file system has the passphrase."""

from __future__ import annotations

import io
import pickle
import zipfile

import fsspec
import pytest

import capsa
from capsa.frontends.fsspec.filesystem import CapsaFileSystem

# fsspec's `blockcache` leaves its own local file open.
pytestmark = pytest.mark.filterwarnings("ignore:unclosed file:ResourceWarning")

SECRET = "violet walrus umbrella"


@pytest.fixture(scope="module")
def options(tmp_path_factory):
    root = tmp_path_factory.mktemp("serialised") / "home"
    capsa.create_home(root, copies=0, passphrase=SECRET)
    given = {"home": str(root), "passphrase": SECRET}
    fs = fsspec.filesystem("capsa", **given)
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        archive.writestr("a", "1")
    fs.pipe({"folder/a": b"1", "archive.zip": content.getvalue()})
    yield given
    fs.close()


def check_clean(fs, path):
    assert fs.cat_file(path) == b"1"
    carriers = [fs, fs.get_mapper(""), fsspec.core.OpenFile(fs, path), fsspec.filesystem("dir", path="folder", fs=fs)]
    forms = [*map(pickle.dumps, carriers), *map(repr, carriers), fs.to_json(), fs.to_dict(), carriers[-1].to_json()]
    assert not [form for form in forms if SECRET in str(form)]


@pytest.mark.safety
@pytest.mark.parametrize(
    "url",
    [
        "simplecache::capsa://folder/a",
        "filecache::capsa://folder/a",
        "blockcache::capsa://folder/a",
        "simplecache::blockcache::capsa://folder/a",
        "dir://a::capsa://folder",
        "zip://a::capsa://archive.zip",
        "zip://a::simplecache::capsa://archive.zip",
    ],
)
def test_a_chained_file_system_is_serialised_without_the_passphrase(options, url):
    given = dict(options)
    check_clean(*fsspec.url_to_fs(url, capsa=given))
    assert given == options


@pytest.mark.safety
def test_a_file_system_and_its_open_files_are_serialised_without_the_passphrase(options):
    by_name = fsspec.filesystem("capsa", **options)
    for fs in (by_name, CapsaFileSystem(options["home"], SECRET)):
        check_clean(fs, "folder/a")
    with by_name.open("folder/a") as file:
        assert SECRET.encode() not in pickle.dumps(file)
    past = fsspec.AbstractFileSystem.from_json(CapsaFileSystem(options["home"], SECRET, "yesterday").to_json())
    assert (past.storage_args, past.storage_options) == ((options["home"],), {"at": "yesterday"})


@pytest.mark.safety
@pytest.mark.parametrize("cache", ["filecache", "blockcache"])
def test_a_cache_writes_no_passphrase_to_its_disk_and_its_pickle_still_names_the_home(options, tmp_path, cache):
    fs = fsspec.filesystem(cache, target_protocol="capsa", target_options=options, cache_storage=str(tmp_path))
    check_clean(fs, "folder/a")
    assert (tmp_path / "cache").exists()
    assert not [file for file in tmp_path.iterdir() if SECRET.encode() in file.read_bytes()]
    assert pickle.loads(pickle.dumps(fs)).fs.storage_options == {"home": options["home"]}


@pytest.mark.gate
def test_the_passphrase_of_another_file_system_is_kept(options):
    other = fsspec.filesystem("simplecache", target_protocol="memory", target_options={"passphrase": "theirs"})
    assert b"theirs" in pickle.dumps(other)
    assert "theirs" in other.to_json()


@pytest.mark.safety
def test_a_generic_file_system_is_serialised_without_a_passphrase_that_capsa_has_not_seen():
    given = {"capsa": {"passphrase": "never used"}, "sftp": {"passphrase": "theirs"}}
    generic = fsspec.filesystem("generic", default_method="options", storage_options=given, skip_instance_cache=True)
    for form in (str(pickle.dumps(generic)), generic.to_json()):
        assert "never used" not in form and "theirs" in form
