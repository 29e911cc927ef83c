"""Pictures of odd photos, by the real process. `turned.heic` is `quarters` on its side, with `irot` and Exif's 6."""

from __future__ import annotations

import os
import random
import signal
import struct
import subprocess
import sys
import zlib

import pytest
from PIL import ExifTags, Image, ImageCms, ImageOps

from capsa.api.thumbnails.renderer import Renderer
from capsa.core.thumbnails.pictures import check_thumbnail
from capsa.errors import BusyError, UnreachableError
from tests.api.thumbnails.samples import HEIC
from tests.photos import UPRIGHT, colour_of, colours_of, opened, photo, quarters, saved

pytestmark = pytest.mark.steady


@pytest.fixture
async def renderer():
    yield (renderer := Renderer())
    await renderer.close()


async def render(renderer, data, *, large=False, midway=lambda: None):
    async def pieces():
        yield data[:10]
        midway()
        yield data[10:]

    picture = await renderer.render(pieces(), len(data), large=large)
    return picture if large or not picture else check_thumbnail(picture)


def jpeg_claiming(width, height):
    before, marker, rest = photo("red").partition(b"\xff\xc0\x00\x11\x08")
    return before + marker + struct.pack(">HH", height, width) + rest[4:]


def png_claiming(width, height):
    data = saved(Image.new("L", (8, 8)), "PNG")
    header = b"IHDR" + struct.pack(">II", width, height) + data[24:29]
    return data[:12] + header + struct.pack(">I", zlib.crc32(header)) + data[33:]


@pytest.mark.full
async def test_all_orientations_come_out_upright_and_without_metadata(renderer):
    upright, left, right = quarters(), quarters().rotate(90, expand=True), quarters().rotate(-90, expand=True)
    mirror, flip = ImageOps.mirror, ImageOps.flip
    stored = [upright, mirror(upright), upright.rotate(180), flip(upright), flip(left), left, flip(right), right]
    for orientation, image in enumerate(stored, 1):
        exif = Image.Exif()
        exif[ExifTags.Base.Orientation] = orientation
        exif[ExifTags.IFD.GPSInfo] = {ExifTags.GPS.GPSMapDatum: "at home"}
        for form in ("JPEG", "PNG", "WEBP", "TIFF", "AVIF"):
            picture = await render(renderer, saved(image, form, exif=exif.tobytes()))
            assert (colours_of(picture), opened(picture).size) == (UPRIGHT, (320, 240)), (form, orientation)
        assert b"at home" not in await render(renderer, saved(image, exif=exif), large=True)
    assert colours_of(await render(renderer, HEIC)) == UPRIGHT


async def test_unusual_photos_keep_their_colours(renderer):
    image, clear = quarters(), quarters().convert("RGBA")
    clear.paste((0, 0, 0, 0), (320, 240, 640, 480))
    black = {"save_all": True, "append_images": [Image.new("RGB", image.size)]}
    srgb = ImageCms.ImageCmsProfile(ImageCms.createProfile("sRGB")).tobytes()
    swapped = srgb.replace(b"rXYZ", b"?XYZ").replace(b"bXYZ", b"rXYZ").replace(b"?XYZ", b"bXYZ")
    for name, data in {
        "CMYK": saved(image.convert("CMYK")),
        "alpha": saved(clear, "PNG", icc_profile=srgb),
        "palette with alpha": saved(clear, "GIF"),
        "animation": saved(image, "GIF", **black),
        "MPO without its second picture": saved(image, "MPO", **black)[:-3000],
        "truncated": saved(image)[:-200],
        "damaged Exif": saved(image, exif=b"Exif\0\0no such thing"),
        "damaged profile": saved(image, icc_profile=b"no such thing"),
        "other primaries": saved(Image.merge("RGB", image.split()[::-1]), icc_profile=swapped),
    }.items():
        assert colours_of(await render(renderer, data)) == UPRIGHT, name
    for mode, form, half in (("I;16", "PNG", 0x8080), ("I;16B", "TIFF", 0x8080), ("F", "TIFF", 0.5)):
        picture = await render(renderer, saved(Image.new(mode, (300, 300), half), form))
        assert opened(picture).getpixel((9, 9))[0] == pytest.approx(128, abs=4), mode


async def test_pictures_are_small_whatever_the_photo_is(renderer):
    for data, small, large in (
        (saved(quarters((20000, 500))), (480, 240), (1600, 40)),
        (saved(quarters((1, 5000)), "PNG"), (1, 2), (1, 1600)),
        (jpeg_claiming(16320, 12240), (320, 240), (1600, 1200)),
    ):
        assert opened(await render(renderer, data)).size == small
        assert opened(await render(renderer, data, large=True)).size == large
    gravel = Image.frombytes("L", (80, 60), random.Random(1).randbytes(4800)).resize((640, 480))
    assert len(await render(renderer, saved(gravel))) <= 12_000


async def test_bombs_and_other_formats_give_nothing_and_do_not_stop_the_next(renderer):
    others = [saved(quarters(), form) for form in ("EPS", "PCX", "JPEG2000")]
    for data in (png_claiming(12000, 12000), jpeg_claiming(60000, 60000), HEIC[:200], b"<svg/>\nsmall 1\n", *others):
        assert await render(renderer, data) == b""
    assert colour_of(await render(renderer, photo("red"))) == "red"


async def test_a_photo_is_blamed_for_its_time_and_for_a_crash_but_not_for_a_kill(renderer):
    def send(number):
        return lambda: os.kill(renderer.process.pid, number)

    for number in (signal.SIGPROF, signal.SIGSEGV):
        assert await render(renderer, photo("red"))
        assert await render(renderer, photo("red"), midway=send(number)) == b""
    with pytest.raises(BusyError):
        await render(renderer, photo("red"), midway=send(signal.SIGKILL))
    assert await render(renderer, photo("red"))


async def test_half_a_photo_does_not_mix_with_the_next(renderer):
    def fail():
        raise UnreachableError("The holder left.")

    with pytest.raises(UnreachableError):
        await render(renderer, photo("red"), midway=fail)
    assert colour_of(await render(renderer, photo("blue"))) == "blue"


async def test_the_process_ends_when_idle_and_comes_back():
    renderer = Renderer(idle_seconds=0)
    for _ in range(2):
        assert await render(renderer, photo("red"))
        assert await renderer.process.wait() == 0
    await renderer.close()


def test_the_node_does_not_import_pillow():
    code = "import sys, capsa.frontends.http.runner, capsa.api.schedule.run; sys.exit('PIL' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], check=True)
