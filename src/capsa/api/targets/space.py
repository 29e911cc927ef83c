"""Let a full target learn of removals, although it cannot take the update that would tell it.

Its last state stays the one to recover from. So it gets only the releases of what the owner has given up: forgotten
snapshots, earlier versions and removed files. A file that still exists keeps the version that this state has.
"""

from __future__ import annotations

from collections.abc import Sequence

from capsa.api.home.connection import HomeConnection
from capsa.client.batches import abatched
from capsa.client.catalog.current import CurrentContents
from capsa.client.needs.walk import NeededData
from capsa.core.claims import make_release
from capsa.core.control.commands import Done
from capsa.core.control.targets import HeldBack, ListHeldBack, ReleaseOnTarget
from capsa.core.ids import ClaimId
from capsa.core.messages import LIST_MAX


async def offer_releases(connection: HomeConnection, target: str) -> None:
    """Give the node the releases that its next collection may write to a full target. Needs unlocked keys."""
    link, owner = connection.link, connection.owner()
    kept: set[ClaimId] | None = None
    after = b""
    while True:
        held = await link.ask(ListHeldBack(target, after), HeldBack)
        if held.claims and kept is None:
            kept = set().union(*[await _find_kept(connection, heads) for heads in held.catalogs])
        if claims := [ClaimId(claim) for claim in held.claims if claim not in (kept or ())]:
            note = make_release(owner.keys.signing, owner.network, claims)
            await link.ask(ReleaseOnTarget(target, note.signed), Done)
        if not (after := held.last):
            return


async def _find_kept(connection: HomeConnection, heads: Sequence[bytes]) -> set[ClaimId]:
    """Return the claims of a state's catalog that must stay: on metadata, and on the files that still exist."""
    then, now = CurrentContents(connection.link, connection.owner(), heads), await connection.contents()
    needed, kept = await NeededData.open(connection.link, then), set[ClaimId]()
    async for needs in abatched(needed.everything(), LIST_MAX):
        files = [need.version for need in needs if need.version and need.is_current]
        views = await now.look_up_all(version.key for version in files)
        kept.update(version.claim for version in files if views[version.key].versions)
        kept.update(need.claim for need in needs if need.version is None or need.version.is_folder_metadata)
    return kept
