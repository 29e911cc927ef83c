"""Everything that is fed with garbage, by noun."""

from __future__ import annotations

from typing import Final

from tests.fuzz.target import Target
from tests.fuzz.targets import (
    bucket,
    dav,
    notes,
    packs,
    pages,
    router,
    s3,
    sftp,
    signed,
    store,
    text,
    thumbnails,
    uploads,
    web,
    wire,
)

TARGETS: Final[list[Target]] = [
    *store.TARGETS,
    *bucket.TARGETS,
    *wire.TARGETS,
    *web.TARGETS,
    *s3.TARGETS,
    *dav.TARGETS,
    *router.TARGETS,
    *sftp.TARGETS,
    *signed.TARGETS,
    *pages.TARGETS,
    *packs.TARGETS,
    *text.TARGETS,
    *notes.TARGETS,
    *thumbnails.TARGETS,
    *uploads.TARGETS,
]
