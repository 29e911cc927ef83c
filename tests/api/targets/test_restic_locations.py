"""A location in restic's notation is refused with capsa's spelling of the same place."""

from __future__ import annotations

import shlex

import pytest

from capsa.api.home.bucket_settings import check_store
from capsa.api.home.settings import HomeSettings, write_settings
from capsa.api.node_runner import merge_settings
from capsa.api.targets.addresses import advise_on_missing_folder, advise_on_refused_bucket, parse_address
from capsa.core.control.targets import TargetAddress
from capsa.errors import OverstrainedError, UsageError
from capsa.frontends.http.routes.targets import TargetPlace

SPELLINGS = {
    "s3:http://127.0.0.1:9000/backups": "s3://backups --endpoint http://127.0.0.1:9000",
    "s3:https://s3.example.net/backups/my pc/": "'s3://backups/my pc' --endpoint https://s3.example.net",
    "s3:https://KEY:hunter2@example.net/backups": "s3://backups --endpoint https://example.net",
    "s3:nas/my.backups/ann": "s3://my.backups/ann --endpoint https://nas",
    "s3:s3.amazonaws.com/backups": "s3://backups",
    "s3:s3.eu-west-1.amazonaws.com/backups": "s3://backups --region eu-west-1",
    "s3:s3-us-west-2.amazonaws.com/backups": "s3://backups --region us-west-2",
    "s3://127.0.0.1:9000/backups": "s3://backups --endpoint https://127.0.0.1:9000",
    "s3://http://[::1]:9000/backups": "s3://backups --endpoint 'http://[::1]:9000'",
    "s3://s3.example.net/backups/ann": "s3://backups/ann --endpoint https://s3.example.net",
    "s3://192.0.2.7/backups": "s3://backups --endpoint https://192.0.2.7",
    "s3://ab12.r2.cloudflarestorage.com/backups": "s3://backups --endpoint https://ab12.r2.cloudflarestorage.com",
    "sftp:ann@nas:/srv/backups": "sftp://ann@nas/srv/backups",
    "sftp:ann@corp@nas:my backups": "'sftp://ann@corp@nas/~/my backups'",
    "sftp:nas:~/backups": "'sftp://nas/~/backups'",
    "ann@nas:backups": "'sftp://ann@nas/~/backups'",
    "b2:backups:path/to/repo": "rclone:b2:backups/path/to/repo",
    "b2:backups": "rclone:b2:backups",
    "azure:backups:/": "rclone:azure:backups",
    "gs:my.backups:/ann": "rclone:gs:my.backups/ann",
    "swift:backups:/ann": "rclone:swift:backups/ann",
    "local:/srv/backups": "/srv/backups",
}


async def refusal_of(place):
    with pytest.raises(UsageError) as caught:
        await parse_address(place, {})
    return caught.value


@pytest.mark.parametrize(("typed", "spelling"), SPELLINGS.items())
async def test_the_refusal_ends_with_words_that_are_accepted_in_place_of_the_location(typed, spelling):
    refusal = await refusal_of(typed)
    assert refusal.hint.endswith(f"write: {spelling}") and "hunter2" not in refusal.hint
    place, *options = shlex.split(spelling)
    service = {name.removeprefix("--"): value for name, value in zip(options[::2], options[1::2], strict=True)}
    assert (await parse_address(place, service)).location == place.encode()


@pytest.mark.parametrize(("typed", "spelling"), SPELLINGS.items())
async def test_the_web_ui_names_the_same_values_without_options_or_quotes(typed, spelling):
    with pytest.raises(UsageError) as caught:
        await parse_address(*TargetPlace(typed).read())
    place, *options = shlex.split(spelling)
    advice = caught.value.advice.web
    assert all(f" {value}" in advice for value in (place, *options[1::2])) and "--" not in advice


@pytest.mark.parametrize(
    "typed",
    [
        "rest:https://ann:hunter2@nas:8000/backups",
        "s3:https://KEY:12/hunter2@example.net/backups",
        "s3:https://example.net/backups?key=hunter2",
        "s3://KEY:hunter2@backups",
        "sftp:ann:hunter2@nas:backups",
        "ann@corp:hunter2@nas:backups",
        "b2:KEY:hunter2@backups",
        "local:hunter2@nas:backups",
        "sftp:ann@nas:2222//hunter2",
    ],
)
async def test_a_location_that_may_contain_a_password_is_not_translated(typed):
    refusal = await refusal_of(typed)
    assert "hunter2" not in f"{refusal.message} {refusal.advice!r}" and "--store" not in refusal.hint


@pytest.mark.parametrize("place", ["s3://backups.example.net/ann", "s3://s3.backups/ann", "s3://s3.example.net"])
async def test_a_bucket_may_have_dots_in_its_name(place):
    assert await parse_address(place, {}) == TargetAddress(place.encode())


async def test_a_bucket_named_like_a_server_is_accepted_with_an_endpoint_or_as_a_known_target():
    known = TargetAddress(b"s3://s3.example.net/ann")
    assert await parse_address("s3://s3.example.net/ann", {}, [known]) == known
    assert (await parse_address("s3://s3.example.net/ann", {"endpoint": "http://nas"})).location == known.location


def test_a_dotted_name_that_amazon_refuses_may_be_a_server():
    def advice(location, endpoint=""):
        return advise_on_refused_bucket(TargetAddress(location, endpoint=endpoint), OverstrainedError("No.")).text

    assert advice(b"s3://nas.example.net/backups").endswith("s3://backups --endpoint https://nas.example.net")
    assert not advice(b"s3://backups/ann") and not advice(b"s3://nas.example.net/backups", "http://nas")


def test_an_sftp_url_that_restic_would_read_as_relative_is_shown_in_the_login_folder():
    assert advise_on_missing_folder(TargetAddress(b"sftp://nas:23/backups")).text.endswith("'sftp://nas:23/~/backups'")


def test_the_store_of_a_node_is_translated_with_the_options_of_up():
    with pytest.raises(UsageError) as caught:
        check_store("s3:http://nas:9000/pool")
    assert caught.value.hint.endswith("s3://pool --store-endpoint http://nas:9000")


def test_a_new_store_that_is_named_like_a_server_needs_an_endpoint(tmp_path):
    given = HomeSettings(store="s3://s3.example.net/pool", capacity=10**9)
    with pytest.raises(UsageError) as caught:
        merge_settings(given, tmp_path)
    assert caught.value.hint.endswith("s3://pool --store-endpoint https://s3.example.net")
    write_settings(tmp_path, given)
    assert merge_settings(given, tmp_path).store == given.store
