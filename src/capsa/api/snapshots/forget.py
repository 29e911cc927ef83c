"""Choose the snapshots to forget, and tell what that would free."""

from __future__ import annotations

from collections.abc import Sequence

from capsa.api.home.connection import HomeConnection
from capsa.api.snapshots.operations import find_snapshots, forget_snapshots
from capsa.client.snapshots.lookup import StoredSnapshot
from capsa.client.snapshots.prune import find_shown_only_by, superseded
from capsa.core.snapshots.rules import KeepRules, apply_rules


async def forget_by_rules(connection: HomeConnection, rules: KeepRules, prefix: str) -> int:
    """Forget the snapshots of a folder that this device made and no rule keeps; return how many."""
    own = [
        one for one in await find_snapshots(connection) if (one.device, one.prefix) == (connection.home.node, prefix)
    ]
    going = [one.snapshot for one in apply_rules(rules, own, connection.clock.now()) if not one.reasons]
    if going:
        await forget_snapshots(connection, going)
    return len(going)


async def size_to_free(
    connection: HomeConnection, going: Sequence[StoredSnapshot], staying: Sequence[StoredSnapshot]
) -> int:
    """Return how many bytes less are stored, in each copy, once snapshots are forgotten; less if files are alike."""
    contents, now = await connection.contents(), connection.clock.now()
    versions = await find_shown_only_by(connection.link, contents, going, staying)
    dots = {version.dot for version in versions}
    views = await contents.look_up_all(version.key for version in versions)
    kept = {
        version.digest
        for view in views.values()
        for version in set(view.versions).difference(superseded(view, dots, now))
    }
    return sum({version.digest: version.size for version in versions if version.digest not in kept}.values())
