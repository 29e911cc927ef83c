"""The child process that decodes photos under CPU and memory limits. Only it may import this module or Pillow.

It reads requests from stdin until the end of the input. A request is a line `small SIZE` or `large SIZE`, followed by
SIZE bytes. Each answer is a length (4 bytes, big-endian) and a WebP image, which is empty if decoding failed.
"""

from __future__ import annotations

import io
import sys
from contextlib import suppress
from typing import Final, cast

from PIL import ExifTags, Image, ImageCms, ImageFile

from capsa.platform.limits import confine, limit_cpu, lower_priority
from capsa.suppression import suppress_and_log

_FORMATS: Final = ("JPEG", "PNG", "WEBP", "GIF", "TIFF", "BMP", "AVIF", "HEIF")
"""The image formats that may be decoded. Pillow's other decoders are rarely reviewed, or start external programs."""
_PIXELS_MAX: Final = 300_000_000
_DECODED_PIXELS_MAX: Final = 110_000_000
"""The maximum number of pixels actually decoded.

A larger JPEG fits, since it can be decoded at an eighth of its width.
"""
_MEMORY_MAX: Final = 2 * 1024**3
_CPU_SECONDS_MAX: Final = 30.0
_NICENESS: Final = 5
_SHORT_SIDE: Final = 240
_LARGE_SIDE: Final = 1600
_QUALITIES: Final = (75, 50, 25, 5)
_SIZE_WANTED: Final = 12_000
"""The target size of a thumbnail in bytes, which keeps a screenful plus the browser's preloading under a megabyte."""
_EXIF_ORIENTATIONS: Final = {
    2: Image.Transpose.FLIP_LEFT_RIGHT,
    3: Image.Transpose.ROTATE_180,
    4: Image.Transpose.FLIP_TOP_BOTTOM,
    5: Image.Transpose.TRANSPOSE,
    6: Image.Transpose.ROTATE_270,
    7: Image.Transpose.TRANSVERSE,
    8: Image.Transpose.ROTATE_90,
}


def _render(photo: bytes, *, large: bool) -> bytes:
    with Image.open(io.BytesIO(photo), formats=[name for name in _FORMATS if name in Image.OPEN]) as source:
        scale = _scale(source.size, large=large)
        source.draft(None, (max(1, round(source.width * scale)), max(1, round(source.height * scale))))
        if source.width * source.height > _DECODED_PIXELS_MAX:
            return b""
        # Loading rotates TIFF and HEIF images and removes their orientation tag, so they are not rotated twice.
        source.load()
        picture = _as_srgb(_shrunk(_with_8_bits(source), large=large), source.info.get("icc_profile"))
        with suppress_and_log(Exception, reason="An image without a readable orientation tag is not rotated."):
            picture = picture.transpose(_EXIF_ORIENTATIONS[source.getexif()[ExifTags.Base.Orientation]])
    for quality in _QUALITIES:
        picture.save(out := io.BytesIO(), "WEBP", quality=quality, method=2)
        if large or out.tell() <= _SIZE_WANTED:
            break
    return out.getvalue()


def _scale(size: tuple[int, int], *, large: bool) -> float:
    return min(1.0, _LARGE_SIDE / max(size) if large else _SHORT_SIDE / min(size))


def _shrunk(image: Image.Image, *, large: bool) -> Image.Image:
    """Scale a picture down; a thumbnail shows only the middle of a panorama."""
    width, height = (side if large else min(side, 2 * min(image.size)) for side in image.size)
    left, top, scale = (image.width - width) // 2, (image.height - height) // 2, _scale(image.size, large=large)
    size = max(1, round(width * scale)), max(1, round(height * scale))
    return image.resize(size, Image.Resampling.BICUBIC, (left, top, left + width, top + height), reducing_gap=3.0)


def _with_8_bits(image: Image.Image) -> Image.Image:
    # Scale the values first, because a plain conversion would clip all values above 255 to white.
    if image.mode.startswith(("I", "F")):
        values = image.convert("F")
        white = 65535.0 if image.mode.startswith("I;16") else max(1.0, cast("float", values.getextrema()[1]))
        return values.point(lambda value: value * (255 / white)).convert("L")
    mode = "RGBA" if image.has_transparency_data else image.mode if image.mode in ("L", "CMYK") else "RGB"
    return image if image.mode == mode else image.convert(mode)


def _as_srgb(image: Image.Image, profile: bytes | None) -> Image.Image:
    """Convert an image to sRGB on a white background, and strip all metadata."""
    alpha = image.getchannel("A") if image.mode == "RGBA" else None
    if profile:
        with suppress(ImageCms.PyCMSError):
            srgb = ImageCms.createProfile("sRGB")
            image = ImageCms.profileToProfile(image, io.BytesIO(profile), srgb, outputMode="RGB") or image
    plain = Image.new("RGB", image.size, "white")
    plain.paste(image.convert("RGB"), mask=alpha)
    return plain


def _prepare() -> None:
    Image.init()
    # Pillow refuses an image only if it has more than twice this number of pixels.
    Image.MAX_IMAGE_PIXELS = _PIXELS_MAX // 2
    # Accept truncated images, as browsers do, because some phones write such files.
    ImageFile.LOAD_TRUNCATED_IMAGES = True
    # The decoders use one thread, because each thread takes address space, which is limited below.
    with suppress(ImportError):
        from PIL import AvifImagePlugin

        AvifImagePlugin.DEFAULT_MAX_THREADS = 1
    # This module exists only if the optional extra `heic` is installed.
    with suppress(ImportError):
        import pillow_heif

        pillow_heif.register_heif_opener(decode_threads=1, depth_images=False, aux_images=False)
    lower_priority(_NICENESS)
    sys.dont_write_bytecode = True
    confine(_MEMORY_MAX)


def main() -> None:
    """Read photos from stdin, and write scaled-down images to stdout. A photo that takes too long ends the process."""
    _prepare()
    requests, answers = sys.stdin.buffer, sys.stdout.buffer
    for form, size in filter(None, map(bytes.split, requests)):
        photo, picture = requests.read(int(size)), b""
        # Decoders raise errors of all kinds, and `MemoryError` at the limit.
        with (
            limit_cpu(_CPU_SECONDS_MAX),
            suppress_and_log(Exception, reason="An empty answer says that the photo cannot be decoded."),
        ):
            picture = _render(photo, large=form == b"large")
        del photo
        answers.write(len(picture).to_bytes(4, "big") + picture)
        answers.flush()


if __name__ == "__main__":
    main()
