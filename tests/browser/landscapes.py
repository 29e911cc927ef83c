"""Pictures that look like a holiday, for screenshots."""

from __future__ import annotations

import math
import random

from PIL import Image, ImageDraw, ImageOps

from tests.photos import saved

_SIZE = 1200, 900
_MOODS = (  # the sky above and below, and the nearest hills
    ("#5b9bd5", "#e8f3f7", "#24502f"),
    ("#4a3f78", "#f7b267", "#2b1d35"),
    ("#8ec5e8", "#fdf0d5", "#9a5b2b"),
    ("#27496d", "#bfe0e6", "#0f3340"),
    ("#e07a5f", "#fbe3b8", "#5a2e2a"),
)


def landscape(seed):
    rng, (above, below, near) = random.Random(seed), _MOODS[seed * 3 % 7 % len(_MOODS)]
    image = ImageOps.colorize(Image.linear_gradient("L").resize(_SIZE), above, below, whitepoint=140)
    ImageDraw.Draw(image).circle((rng.uniform(250, 950), rng.uniform(150, 380)), 60, "#fff8e7")
    for layer in range(1, 5):
        waves = [(rng.uniform(30, 90) / n**1.3, n / 230, rng.uniform(0, 7)) for n in (1, 2, 4, 9, 17)]
        ridge = [(x, 330 + 110 * layer + sum(a * math.sin(b * x + c) for a, b, c in waves)) for x in range(1201)]
        ImageDraw.Draw(mask := Image.new("L", _SIZE)).polygon([*ridge, _SIZE, (0, _SIZE[1])], 45 * layer)
        image.paste(near, mask=mask)
    return saved(image)
