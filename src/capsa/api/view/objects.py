"""Present stored files as S3 objects, with exact names, metadata labels, versions and delete markers.

`capsa.core.files.exact_names` maps object names to stored paths.

A write succeeds only once another node has the file and its name, unless no copies are wanted: programs delete their
originals after that. An answer that gaps in the catalog could make wrong is an `IncompleteError`.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable
from dataclasses import replace as replace_fields
from functools import partial
from typing import Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from capsa.api.files.open_file import AsyncStoredFile
from capsa.api.view.guard import CatalogContext, Guard, LoadCatalog
from capsa.client.commit.changes import UNPLACED, Change, Changed, ClashError, NewNote, NewVersion, SeenBucket
from capsa.client.encode.intake import Content, Destination, Intake, IntakeBuffers, Observer
from capsa.client.scan.jobs import PutOptions
from capsa.core.access import Right
from capsa.core.catalog import histories
from capsa.core.catalog.conflicts import overtaken_versions
from capsa.core.catalog.entries import VersionEntry
from capsa.core.catalog.histories import Edit, HistoryItem, VersionPolicy, history_of, is_replaceable
from capsa.core.catalog.labels import (
    NO_LABELS,
    FolderRules,
    Labels,
    Tags,
    Versioning,
    end_of_retention,
    labels_of,
    stable_version_id,
    with_labels,
    with_tags,
)
from capsa.core.catalog.moves import former_roots
from capsa.core.catalog.name_order import NameCursor
from capsa.core.catalog.notes import attributes_of
from capsa.core.catalog.removals import Marker
from capsa.core.catalog.scan import PathRange
from capsa.core.catalog.view import PathView, UnionCursor
from capsa.core.files.exact_names import path_of_name, stored_form
from capsa.core.files.names import PATH_SIZE_MAX, SEPARATOR
from capsa.core.files.pages import Kind
from capsa.core.ids import CLAIM_ID_SIZE, Buffer, format_id
from capsa.core.public.policy import Policy
from capsa.errors import CapsaError, ChangedError, NotFoundError, UsageError
from capsa.runtime import loop_time

REPLACEABLE_ID: Final = "null"
"""The S3 version id of an object that was stored without versioning."""
_NAME_LENGTH_BOUND: Final = PATH_SIZE_MAX + 2
"""A length greater than that of any object name. Listing arguments can be cut to it without changing the result."""
_MOMENT_SECONDS: Final = 0.02
"""How long a look at the catalog counts as current for a write. The commit that follows takes about as long."""
_UNKNOWN: Final = "It is not known whether this exists"

Condition: TypeAlias = Callable[[VersionEntry | None], None]
"""A precondition that receives the affected version at commit time, and raises an error to refuse the change."""


class NoFolderError(NotFoundError):
    """There is no such top-level folder."""


class ListingEntry(Struct, frozen=True, gc=False):
    """An entry in an object listing: an object with its versions, or a common prefix."""

    name: str
    layers: tuple[HistoryItem, ...] = ()
    """The object's versions and delete markers, the newest first; empty for a common prefix."""


def id_of(layer: HistoryItem) -> str:
    """Return the S3 version id of a file version or a delete marker."""
    if is_replaceable(layer):
        return REPLACEABLE_ID
    return format_id(layer.id if isinstance(layer, Marker) else stable_version_id(layer, labels_of(layer)))


class ObjectView:
    """The object operations for one S3 request, limited by its access key.

    Methods raise `DeniedError` and `NoFolderError`.
    """

    def __init__(self, guard: Guard, sight: CatalogContext, look: LoadCatalog, room: IntakeBuffers) -> None:
        self.guard = guard
        self.sight = sight
        self.room = room
        self._look = look
        self._looked_at = loop_time()

    @property
    def now(self) -> float:
        return self.sight.connection.clock.now()

    async def refresh(self) -> None:
        """Reload the catalog, which may have changed while the request was waiting for its client."""
        self.sight = await self._look()
        self._looked_at = loop_time()

    async def refresh_after_upload(self) -> None:
        """Reload the catalog after an upload, unless the upload was so quick that the loaded one is still current."""
        if loop_time() - self._looked_at >= _MOMENT_SECONDS:
            await self.refresh()

    # --- reading

    async def rules(self, name: str) -> FolderRules:
        """Return the settings of the bucket that contains an object. The access key's own buckets always exist."""
        top, sight, program = name.partition(SEPARATOR)[0], self.sight, self.guard.key
        path = stored_form(top)
        is_own = program.leads_to_folder(path + SEPARATOR)
        if not is_own:
            program.check_reach(path, as_folder=True)
        if (rules := sight.rules.get(path)) is not None:
            return rules
        entry = await sight.contents.current(path)
        if entry is not None and entry.kind is Kind.FOLDER:
            return sight.rules.setdefault(path, labels_of(entry).rules or FolderRules())
        if await sight.contents.is_folder(path):
            return sight.rules.setdefault(path, FolderRules())
        sight.contents.check_whole(_UNKNOWN)
        if not is_own:
            raise NoFolderError(f"There is no folder {top}.")
        return FolderRules()

    async def public_policy(self, bucket: str) -> Policy | None:
        """Return what a bucket's policy allows now, or None if it has none. This checks no permissions.

        A prefix that covers a backed-up folder is withheld, even if that backup is only scheduled so far.
        """
        policy = await self.sight.policy_of(bucket)
        return None if policy is None else policy.without_folders(await self.guard.backed_up.find(self.sight))

    async def layers(self, name: str, right: Right = Right.READ, *, recent: bool = False) -> list[HistoryItem]:
        """Return an object's versions and delete markers, newest first, if the access key has the given right.

        With `recent`, all but the newest may be left out.
        """
        try:
            path = path_of_name(name)
        except UsageError:
            # An object with an invalid name cannot have been stored.
            return []
        if self.guard.key.leads_to_folder(path + SEPARATOR) and not self.guard.key.reaches(stored_form(name)):
            # S3 clients check whether their own folder is a file. They must get "not found" instead of "denied".
            return []
        self.guard.key.need(right)
        self.guard.key.check_reach(path, as_folder=_is_folder(name))
        layers = _layers(await self.sight.contents.look_up(path, recent=recent), _is_folder(name))
        if not layers or isinstance(layers[0], Marker):
            self.sight.contents.check_whole(_UNKNOWN)
        if right is Right.READ:
            self.sight.contents.check_read()
        return layers

    async def open(self, version: VersionEntry) -> AsyncStoredFile:
        """Open a version of an object for reading. It must come from `layers`, which checks the permissions."""
        connection = self.sight.connection
        reader = connection.reader(listed=True, workers=connection.file_workers)
        return AsyncStoredFile(reader, await reader.inlined(await reader.open(version.cap)), connection.room)

    async def listing(
        self, prefix: str, delimiter: str, low: str, limit: int, *, history: bool = False
    ) -> list[ListingEntry]:
        """List the objects with a prefix in byte order, as S3 does. `low` is the inclusive start of the listing.

        Names with the delimiter after the prefix are combined into one common prefix, which is omitted if it sorts
        before the start. Each object has its current version, or all versions and delete markers if `history` is true.
        Links, and files without a valid object name, are omitted.
        """
        stored, found = stored_form(prefix), list[ListingEntry]()
        for narrowed in self.guard.narrow(stored):
            # The common prefix of several of the key's folders is listed only once, because it sorts before the start.
            start = found[-1].name + "\0" if found else low
            within = prefix if narrowed == stored else narrowed
            found += await self._list_within(within, prefix, delimiter, start, limit - len(found), history=history)
        return found

    async def _list_within(
        self, within: str, prefix: str, delimiter: str, low: str, limit: int, *, history: bool
    ) -> list[ListingEntry]:
        """Return the part of a `listing` that has the names which begin with `within`."""
        contents = self.sight.contents
        contents.check_whole("The listing would be incomplete")
        within, low = within[:_NAME_LENGTH_BOUND], low[:_NAME_LENGTH_BOUND]
        if history:
            cursor = NameCursor(partial(UnionCursor, contents.roots.values()), _all_endings, within, low)
        else:
            cursor = NameCursor(partial(contents.live, recent=True), _current_ending, within, low)
        found: list[ListingEntry] = []
        while len(found) < limit and (item := await contents.drive(cursor.next_name())) is not None:
            name, view = item
            end = name.find(delimiter, len(prefix)) if delimiter else -1
            if end >= 0:
                found += [ListingEntry(common)] if (common := name[: end + len(delimiter)]) >= low else []
                cursor.skip_to(PathRange.under(common).high or "")
            elif SEPARATOR in view.path:
                # A path without a slash is the bucket's own entry, which is not listed as an object.
                found.append(
                    ListingEntry(name, tuple(_layers(view, _is_folder(name))) if history else view.versions[:1])
                )
        return found

    # --- writing

    async def destination(self, name: str, retain_until: int, condition: Condition | None = None) -> Destination:
        """Check an upload before its data arrives; return its storage parameters, such as path and copies."""
        path = await self._check_write(name, retain_until)
        view = await self.sight.contents.look_up(path, recent=True)
        _check_target(view, name, condition)
        files = self.sight.files
        return await files.destination_after(path, view.current or view.hidden, PutOptions(retain_until=retain_until))

    async def write(
        self,
        name: str,
        pieces: AsyncIterator[Buffer],
        observe: Observer,
        finish: Callable[[], Labels],
        *,
        retain_until: int = 0,
        condition: Condition | None = None,
    ) -> VersionEntry:
        """Store a stream as a new version of an object, even if its content is unchanged.

        `finish` is called after the last byte, to verify the data and return the object's metadata labels. If an error
        is raised, the object stays as it was.
        """
        to = await self.with_default_retention(name, await self.destination(name, retain_until, condition))
        with self.sight.files.intake(to, self.room) as intake:
            try:
                content = await intake.take(pieces, observe)
                arrival = await self.arrive(name, intake, to, content, finish())
            except CapsaError:
                await intake.give_up()
                raise
            return await self.record(name, arrival, condition)

    async def with_default_retention(self, name: str, to: Destination) -> Destination:
        """Apply the bucket's default retention to an upload that has no retention of its own."""
        seconds = (await self.rules(name)).retention
        return (
            replace_fields(to, retain_until=end_of_retention(seconds, self.now))
            if seconds and not to.retain_until
            else to
        )

    async def arrive(self, name: str, intake: Intake, to: Destination, content: Content, labels: Labels) -> NewVersion:
        """Turn a fully received S3 upload into a file version that is ready to be committed to the catalog.

        The permission to write is checked again first.
        """
        if _is_folder(name) and content.size:
            raise UsageError("A name that ends with a slash is a folder, and can have no content.")
        await self.refresh_after_upload()
        await self._check_write(name, 0)
        mtime_ns = self.room.unique_time(self.now)
        arrival = intake.folder(mtime_ns) if _is_folder(name) else await intake.file(content, mtime_ns)
        private = to.secret != self.sight.connection.keys.convergence
        arrival.entry = with_labels(arrival.entry, await self._labelled(name, labels, private=private))
        return arrival

    async def copy(
        self, source: VersionEntry, name: str, labels: Labels, *, retain_until: int, condition: Condition | None
    ) -> VersionEntry:
        """Copy an object version to another name, with new metadata.

        Only its root tree page is sent, and no content.
        """
        to = await self.with_default_retention(name, await self.destination(name, retain_until, condition))
        if (source.kind is Kind.FOLDER) != _is_folder(name):
            raise UsageError("Only the name of a folder ends with a slash.")
        mover = self.sight.files.mover
        labels = await self._labelled(name, labels, private=labels_of(source).may_be_private)
        source = with_labels(replace(source, copies=max(source.copies, to.copies)), labels)
        arrival = await mover.duplicate(source, to.path, self.room.unique_time(self.now), to.retain_until)
        copied = await self.record(name, arrival, condition)
        await mover.require_separate_copies(f"{name} was stored", {arrival.claim.id})
        return copied

    async def record(
        self, name: str, arrival: NewVersion, condition: Condition | None, note: NewNote | None = None
    ) -> VersionEntry:
        """Commit a prepared object version to the catalog, together with any note, if the precondition holds."""
        keeping = VersionPolicy.UNREPLACEABLE if is_replaceable(arrival.entry) else VersionPolicy.ALL

        def decide(view: PathView) -> Edit:
            _check_target(view, name, condition)
            return histories.overwrite(view, keeping, self.now, folder=_is_folder(name))

        path, bucket = arrival.entry.key, await self._seen_bucket(name)
        changed = await self.submit(
            Change(
                path,
                decide,
                arrival,
                condition is not None,
                needs_holder=True,
                note=note,
                bucket=bucket,
                may_skip=keeping.leaves_alone,
            )
        )
        assert changed.version is not None
        return changed.version

    async def retain(self, version: VersionEntry, until: int) -> None:
        """Extend a version's retention (Object Lock) until a Unix time.

        It keeps its id and its place in the history.
        """
        await self.guard.check_change(self.sight, version.key, Right.LOCK, as_folder=version.kind is Kind.FOLDER)
        self.guard.key.check_lock(until, self.now)
        labels = labels_of(version)
        before = await self.sight.contents.look_up(version.key)
        # This raises an error if the version cannot be renewed, before any data is locked.
        histories.lamport_for_renewal(before, version, 0)
        mover, formers = self.sight.files.mover, former_roots(before, version)
        arrival = await mover.renew(version, until, formers)
        # Labels preserve the version's id, but would replace its file attributes, which are more important.
        if labels is not NO_LABELS or not attributes_of(version):
            renewal = arrival.claim.id, stable_version_id(version, labels)
            arrival.entry = with_labels(arrival.entry, replace(labels, renewal=renewal))

        def decide(view: PathView) -> Edit:
            if version not in view.versions:
                raise ChangedError(f"{version.key} was changed meanwhile.", "Try again.")
            return Edit(renews=version)

        await self.submit(Change(version.key, decide, arrival, needs_holder=True))
        await mover.require_separate_copies(f"{version.key} is retained", {arrival.claim.id})

    async def set_tags(self, version: VersionEntry, tags: Tags, right: Right) -> None:
        """Replace a version's tags, even while it is retained.

        The access key needs the given right, and also the right `delete` if an existing tag is changed or removed.
        """
        await self.guard.check_change(self.sight, version.key, right, as_folder=version.kind is Kind.FOLDER)
        wanted = stable_version_id(version, labels_of(version))

        def decide(view: PathView) -> Edit:
            present = next((one for one in view.versions if stable_version_id(one, labels_of(one)) == wanted), None)
            if present is None:
                raise ChangedError(f"{version.key} was changed meanwhile.", "Try again.")
            if not set(labels_of(present).tags) <= set(tags):
                self.guard.key.need(Right.DELETE)
            tagged = with_tags(present, tags)
            return Edit(relabelled=None if tagged == present else tagged)

        # The other labels are written again too, so they must come from a catalog without gaps.
        await self.submit(Change(version.key, decide, has_condition=True, needs_holder=True))

    async def submit(self, change: Change) -> Changed:
        """Commit a change to the catalog. The caller has already checked the permissions."""
        return await self.sight.connection.commits.submit(self.sight.files.catalog, change)

    async def _seen_bucket(self, name: str) -> SeenBucket:
        return SeenBucket.of(await self.sight.contents.look_up(stored_form(name.partition(SEPARATOR)[0]), recent=True))

    async def _check_write(self, name: str, retain_until: int) -> str:
        path = path_of_name(name)
        await self.rules(name)
        await self.guard.check_change(self.sight, path, Right.ADD, as_folder=_is_folder(name))
        if retain_until:
            self.guard.key.check_lock(retain_until, self.now)
        return path

    async def _labelled(self, name: str, labels: Labels, *, private: bool) -> Labels:
        replaceable = await self._keeping(name) is not VersionPolicy.ALL
        return replace(labels, replaceable=replaceable, may_be_private=private, renewal=None, rules=None)

    async def _keeping(self, name: str) -> VersionPolicy:
        return VersionPolicy.of((await self.rules(name)).versioning, may_destroy=Right.DELETE in self.guard.key.rights)

    # --- deleting

    async def delete(self, name: str, version: str | None, condition: Condition | None) -> Edit:
        """Delete an object according to the bucket's versioning and the access key's rights, or one version by its id.

        Deleting a missing object is not an error, unless `condition` refuses it. Raises `RetainedError` for a version
        that is still locked.
        """
        rules, keeping, is_folder = await self.rules(name), await self._keeping(name), _is_folder(name)
        try:
            path = path_of_name(name)
        except UsageError:
            # An object with an invalid name cannot have been stored.
            if condition is not None:
                condition(None)
            return Edit()
        right = self.guard.removal_right() if version is None else Right.DELETE
        await self.guard.check_change(self.sight, path, right, as_folder=is_folder)
        identifier = self.sight.connection.entropy.take(CLAIM_ID_SIZE)
        marker = Marker(path, UNPLACED, 0, identifier, int(self.now * 1e9), keeping is not VersionPolicy.ALL, is_folder)

        def decide(view: PathView) -> Edit:
            layers = _layers(view, is_folder)
            selected = layers[:1] if version is None else [one for one in layers if id_of(one) == version][:1]
            if condition is not None:
                condition(selected[0] if selected and isinstance(selected[0], VersionEntry) else None)
            if version is not None:
                is_null = any(isinstance(one, VersionEntry) and is_replaceable(one) for one in selected)
                return Edit((*selected, *(overtaken_versions(view, is_folder) if is_null else ())))
            is_there = bool(selected) and selected[0] == view.current
            if not is_there and (rules.versioning is Versioning.UNSET or view.current is not None):
                return Edit()
            return histories.delete(view, keeping, marker, self.now)

        change = Change(
            path,
            decide,
            has_condition=condition is not None,
            bucket=await self._seen_bucket(name),
            may_skip=keeping.leaves_alone if version is None else None,
        )
        return (await self.submit(change)).edit


def _is_folder(name: str) -> bool:
    return name.endswith(SEPARATOR)


def _ending(layer: HistoryItem) -> str | None:
    if isinstance(layer, Marker):
        return SEPARATOR if layer.on_folder else ""
    return None if layer.kind is Kind.LINK else SEPARATOR if layer.kind is Kind.FOLDER else ""


def _current_ending(view: PathView) -> Iterable[str]:
    return () if (ending := _ending(view.versions[0])) is None else (ending,)


def _all_endings(view: PathView) -> Iterable[str]:
    return [ending for ending in ("", SEPARATOR) if _layers(view, bool(ending))]


def _layers(view: PathView, of_folder: bool) -> list[HistoryItem]:
    """Return the versions and delete markers that a path has as a file, or as a folder.

    The result is empty if the path's current version is of another type. Replaceable versions that were written
    concurrently count as one.
    """
    wanted = SEPARATOR if of_folder else ""
    if view.current is not None and _ending(view.current) != wanted:
        return []
    overtaken = overtaken_versions(view, of_folder)
    layers = [one for one in history_of(view) if _ending(one) == wanted and one not in overtaken]
    return layers if view.current is not None or (layers and isinstance(layers[0], Marker)) else []


def _check_target(view: PathView, name: str, condition: Condition | None) -> None:
    if view.current is not None and (view.current.kind is Kind.FOLDER) != _is_folder(name):
        raise ClashError(name, view.path if _is_folder(name) else view.path + SEPARATOR)
    if condition is not None:
        condition(view.current)
