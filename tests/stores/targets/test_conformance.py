"""The conformance suite of targets, on the kinds that need no other program. The others run it in `remote`."""

from __future__ import annotations

from functools import partial

import pytest

from capsa.api.home.target_places import SystemPlaces
from capsa.core.control.targets import TargetAddress
from capsa.testing import targets
from capsa.testing.world.bucket import SimBucket
from capsa.testing.world.places import SimDrive, SimPlaces, address_of
from tests.stores.bucket.service import KEY, s3_service

every_check = pytest.mark.parametrize("check", targets.TARGET_CHECKS, ids=lambda check: check.__name__)


def simulated(drive):
    places, drive.latency_s = SimPlaces(), 0
    places.plug(drive, "/media/usb")
    return partial(places.open, address_of("/media/usb"))


@pytest.mark.full
@every_check
async def test_a_folder(check, tmp_path):
    await check(partial(SystemPlaces().open, TargetAddress(bytes(tmp_path))))


@pytest.mark.full
@every_check
async def test_an_s3_bucket(check, monkeypatch):
    for name, value in KEY.items():
        monkeypatch.setenv(name, value)
    with s3_service() as service:
        await check(partial(SystemPlaces().open, TargetAddress(b"s3://pool/ann", endpoint=service.url)))


@every_check
async def test_a_simulated_drive(check):
    await check(simulated(SimDrive()))


@every_check
async def test_a_simulated_bucket(check):
    places = SimPlaces()
    places.buckets["s3://pool"] = SimBucket()
    checking = check(partial(places.open, TargetAddress(b"s3://pool")))
    if check is targets.check_an_object_can_be_replaced:  # it is stricter on purpose, to catch a store that overwrites
        with pytest.raises(AssertionError, match="written once"):
            await checking
    else:
        await checking


class IgnoresRanges(SimDrive):
    async def get(self, name, start, stop):
        return await super().get(name, 0, stop)


class ListsFromTheStart(SimDrive):
    async def page(self, folder, after):
        return await super().page(folder, "")


class DoesNotTruncate(SimDrive):
    async def put(self, name, pieces):
        return await super().put(name, [*pieces, self.objects.get(name, b"")[sum(map(len, pieces)) :]])


@pytest.mark.parametrize(
    ("drive", "check"),
    [
        (IgnoresRanges, targets.check_ranges),
        (ListsFromTheStart, targets.check_listings),
        (DoesNotTruncate, targets.check_an_object_can_be_replaced),
    ],
)
async def test_a_faulty_adapter_fails(drive, check):
    with pytest.raises(AssertionError):
        await check(simulated(drive()))
