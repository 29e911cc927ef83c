"""Photos that tests make, and what their pictures show."""

from __future__ import annotations

import io
import math

from PIL import Image

COLOURS = {"red": (255, 0, 0), "lime": (0, 255, 0), "blue": (0, 0, 255), "white": (255,) * 3, "black": (0,) * 3}
UPRIGHT = ["red", "lime", "blue", "white"]


def quarters(size=(640, 480)):
    image = Image.new("RGB", (2, 2))
    image.putdata([COLOURS[name] for name in UPRIGHT])
    return image.resize(size, Image.Resampling.NEAREST)


def saved(image, form="JPEG", **options):
    image.save(out := io.BytesIO(), form, **options)
    return out.getvalue()


def photo(colour):
    return saved(Image.new("RGB", (400, 300), colour))


def opened(picture):
    return Image.open(io.BytesIO(picture), formats=["WEBP"])


def colours_of(picture):
    """The nearest colour in the middle of each quarter, row by row."""
    image = opened(picture)
    pixels = [image.getpixel((image.width * x // 4, image.height * y // 4)) for y in (1, 3) for x in (1, 3)]
    return [min(COLOURS, key=lambda name: math.dist(COLOURS[name], pixel)) for pixel in pixels]


def colour_of(picture):
    [colour] = set(colours_of(picture))
    return colour
