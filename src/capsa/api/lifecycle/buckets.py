"""Set the lifecycle rules of a bucket."""

from __future__ import annotations

from msgspec.structs import replace

from capsa.api.lifecycle.marks import mark_start
from capsa.api.view.objects import ObjectView
from capsa.api.view.top_folders import change_rules
from capsa.client.upgrades import check_hosts_upgraded
from capsa.core.access import Right
from capsa.core.catalog.lifecycle_rules import LifecycleRule
from capsa.core.files.exact_names import path_of_name


async def set_lifecycle(view: ObjectView, name: str, rules: tuple[LifecycleRule, ...]) -> None:
    """Replace a bucket's lifecycle rules. The access key needs the permission `delete` for the whole bucket.

    Raises `RefusedError` if the rules could not be applied safely. Removing all rules is never refused.
    """
    await view.rules(name)
    await view.guard.check_change(view.sight, path_of_name(name), Right.DELETE, as_folder=True, spares_backups=True)
    if rules:
        await check_hosts_upgraded(view.sight.connection.link, "Lifecycle rules cannot be set", "would drop them")
        # The mark comes first, so that no pass can apply the rules without it.
        await mark_start(view.sight.connection, view.sight.contents)
    # The rules never touch a backup, so a backup that was begun in the bucket must not keep them from being changed.
    await change_rules(view, name, lambda settings: replace(settings, lifecycle=rules), spares_backups=True)
