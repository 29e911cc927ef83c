"""Create data directories: by founding a network, by joining with an invite, or by recovering an identity.

`join` blocks, and `join_network` is its async equivalent. `capsa.api.recovery` builds on `recovering`.
"""

from __future__ import annotations

import asyncio
import getpass
import os
import shutil
import socket
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final, Protocol

from msgspec import Struct

from capsa.advice import Advice, Hint, advise, at_terminal, join_advice
from capsa.api.home.connection import CommandContext, connect_home
from capsa.api.home.folder import Credentials, DataDirectory, HomeContents, home_folder, note_words_shown
from capsa.api.home.node_status import ask_status
from capsa.api.home.recovery_phrase import phrase_of
from capsa.api.home.running_node import attempts
from capsa.api.results import NewHome, RecoveredHome
from capsa.api.runtime import SystemClock, SystemEntropy
from capsa.client.bucket_policies import read_policies
from capsa.client.catalog.recovery import ANSWERS_WANTED, Recovered
from capsa.client.catalog.recovery import recover as recover_catalogs
from capsa.client.copies.replication import ask_summary
from capsa.client.files.blocks import unless_unreadable
from capsa.client.link import ControlClient
from capsa.client.needs.count import count_files
from capsa.client.needs.missing import Missing, MissingSearch, find_missing
from capsa.client.shared_keys import read_shared_keys
from capsa.core.control.adjustments import DialContacts
from capsa.core.control.commands import Greet, Greeted
from capsa.core.control.status import ContactLine
from capsa.core.health.lost_catalogs import check_lost_catalogs
from capsa.core.ids import NetworkId, OwnerId, format_id
from capsa.core.keys import ENTROPY_SIZE, DeviceKey, OwnerKeys
from capsa.core.keystore.key_file import SALT_SIZE, SealedKeystore, check_new_passphrase
from capsa.core.members import statements
from capsa.core.members.cards import ContactCard, Invite, parse_invite
from capsa.core.members.roster import Roster
from capsa.core.members.upgrades import (
    JOIN_AFTER_UPGRADE_HINT,
    OUTDATED_INVITER,
    UPGRADE_HINT,
    advise_on_outdated,
    describe_outdated,
)
from capsa.core.signatures import encode_signed
from capsa.core.snapshots.selector import ID_SHOWN
from capsa.core.text.quantities import count_of
from capsa.core.text.quantities import join as join_words
from capsa.core.text.times import show_moment
from capsa.errors import CapsaError, RefusedError, UnreachableError, UsageError
from capsa.platform.status import is_directory, is_symbolic_link
from capsa.runtime import Lane
from capsa.suppression import suppress_and_log

_ASK_FOR_CARD: Final = advise(
    "Try again when one is online, or ask any member for a new card (`capsa card`), and give it as CARD.",
    web="Try again when one is online, or ask any member for the contact card on their Network page.",
)
_IF_REVOKED: Final = at_terminal("If this computer was revoked, choose a new folder with --home.")
FROM_DISK_HINT: Final = at_terminal(
    "If you have backed up to a disk, no card is needed: run `capsa recover --from DISK`."
)
_SECRET_SIZE: Final = 32
_NONCE_SIZE: Final = 16
_ADMISSION_SECONDS: Final = 4.0
_AFTER_REFUSAL_SECONDS: Final = 1.0
"""How long a join keeps waiting after one member's refusal, since another member may still admit the newcomer."""
_MEMBERSHIP_SECONDS: Final = 15.0
"""How long a recovery waits for a member to confirm the owner's membership. Dialling alone may take ten seconds."""
_MEMBERSHIP_AFTER_REFUSAL_SECONDS: Final = 2.0
"""How long a recovery keeps waiting after one member's refusal, since another may have newer membership records."""
_NAMED_MAX: Final = 10
_COUNT_SECONDS: Final = 20.0
_POLL_SECONDS: Final = 0.05
_FALLEN_BACK: Final = "The newest catalog from {} is not available, so an earlier catalog is used."
_UNREADABLE: Final = "The catalog from {} is not available now; try again when more nodes are online."
_ADD_TARGET: Final = advise(
    "If that computer backed up to a disk or a bucket, add it with `capsa target add FOLDER`.",
    web="If that computer backed up to a disk or a bucket, add it under Backups.",
)
_BEHIND: Final = "The newest catalog from {} was not found, so files that were stored there are missing or outdated."
_FIND_CATALOG: Final = advise(
    "Switch on that computer or one with its copies, and recover again. If it had its own target, run "
    "`capsa recover --from DISK` with that target.",
    web="Switch on that computer or one with its copies, or add its own backup disk under Backups.",
)


def create_home(
    home: str | os.PathLike[str] | None = None,
    *,
    name: str = "",
    passphrase: str | None = None,
    copies: int = 3,
) -> NewHome:
    """Found a new network, and create the data directory of its first member.

    `copies` is the number of remote copies that the network keeps of each file. `name` is shown to other members, and
    defaults to the user name. Without a passphrase, the owner's keys are stored unencrypted.

    Keep the recovery words in the result's `phrase`: nothing else can recover the files if the data directory is lost.
    """
    return _mark_words_shown(found_network(home_folder(home), name=name, passphrase=passphrase, copies=copies))


def found_network(root: Path, *, name: str, passphrase: str | None, copies: int) -> NewHome:
    """Found a network and create its first data directory, on behalf of a frontend.

    Unlike with `create_home`, the caller must call `note_words_shown` after it has displayed the recovery words.
    """
    check_is_free(root)
    new = _NewIdentity.make(name, passphrase)
    return new.result(_create_network(new, {root: new}, copies)[0])


def found_with_computers(roots: Mapping[str, Path], *, name: str, copies: int) -> None:
    """Found a network with a single owner, and create a data directory for each of the owner's computers.

    `roots` maps computer names to folders. The computers do not know of each other yet.

    The keys have no passphrase, and the recovery words count as shown.
    """
    founder = _NewIdentity.make(name, None)
    computers = {root: _NewIdentity.make(computer, None, entropy=founder.entropy) for computer, root in roots.items()}
    _create_network(founder, computers, copies)


def _create_network(founder: _NewIdentity, computers: Mapping[Path, _NewIdentity], copies: int) -> list[DataDirectory]:
    random = SystemEntropy()
    founding = statements.found(
        founder.owner.signing, nonce=random.take(_NONCE_SIZE), created=founder.created, name=founder.name, copies=copies
    )
    network, secret = statements.network_id(founding), random.take(_SECRET_SIZE)
    return [
        new.lay_out(root, network, secret, Credentials((encode_signed(founding), new.certificate(network)), ()))
        for root, new in computers.items()
    ]


def join(
    invite: str, home: str | os.PathLike[str] | None = None, *, name: str = "", passphrase: str | None = None
) -> NewHome:
    """Join a network with an invite, and create the new member's data directory.

    The other arguments mean the same as for `create_home`. If no member answers now, `admitted` is false in the result,
    and the node completes the join when it runs.
    """
    root = home_folder(home)
    check_is_free(root)
    return _mark_words_shown(run_in_thread(join_network(root, read_invite(invite), name=name, passphrase=passphrase)))


def _mark_words_shown(new: NewHome) -> NewHome:
    note_words_shown(Path(new.home))
    return new


def run_in_thread[T](work: Coroutine[Any, Any, T]) -> T:
    """Run a coroutine to completion in a separate thread, since the calling thread may already have an event loop."""
    with ThreadPoolExecutor(1) as threads:
        return threads.submit(asyncio.run, work).result()


@dataclass(frozen=True, slots=True, repr=False)
class _NewIdentity:
    """The identity and key material from which a new data directory is created."""

    entropy: bytes
    """The secret from which the owner's keys and recovery words are derived."""
    device_seed: bytes
    name: str
    computer: str
    created: int
    passphrase: str | None
    """The passphrase that encrypts the keystore; None to store the keys unencrypted."""
    has_words: bool
    """Whether the owner already has the recovery words."""

    @classmethod
    def make(cls, name: str, passphrase: str | None, *, entropy: bytes | None = None) -> _NewIdentity:
        """Generate a device key, and a new owner secret unless an existing owner's is passed as `entropy`.

        `name` is used for both the owner and the computer; if it is empty, they are named after the user and the host.
        Raises `UsageError` for an invalid name or passphrase.
        """
        if name == statements.CHAIN_NAME:
            raise UsageError("This name cannot be used.", "Choose another one.")
        if passphrase is not None:
            check_new_passphrase(passphrase)
        random = SystemEntropy()
        seeds = (entropy or random.take(ENTROPY_SIZE), random.take(_SECRET_SIZE))
        names = statements.check_name(name) or _system_name(getpass.getuser), name or _system_name(_short_host_name)
        return cls(*seeds, *names, int(SystemClock().now()), passphrase, has_words=entropy is not None)

    @property
    def owner(self) -> OwnerKeys:
        return OwnerKeys.from_entropy(self.entropy)

    @property
    def device(self) -> DeviceKey:
        return DeviceKey(self.device_seed)

    def certificate(self, network: NetworkId) -> bytes:
        """Return the encoded statement in which the owner certifies this device."""
        signed = statements.certify(self.owner.signing, self.device, network, created=self.created, name=self.computer)
        return encode_signed(signed)

    def lay_out(self, root: Path, network: NetworkId, secret: bytes, credentials: Credentials) -> DataDirectory:
        """Create the data directory, encrypting the keystore if there is a passphrase."""
        sealed = None
        if self.passphrase is not None:
            salt = SystemEntropy().take(SALT_SIZE)
            sealed = SealedKeystore.seal(self.entropy, self.passphrase, owner=self.owner.owner, salt=salt)
        keys = self.entropy, self.device_seed
        contents = HomeContents(network, secret, *keys, self.computer, credentials, sealed, self.has_words)
        return DataDirectory.create(root, contents)

    def result(self, home: DataDirectory, *, admitted: bool = True) -> NewHome:
        """Describe the newly created data directory for the caller, including the recovery words."""
        return NewHome(*_ids(home), phrase_of(self.entropy), admitted)


def _short_host_name() -> str:
    return socket.gethostname().partition(".")[0]


def _system_name(look_up: Callable[[], str]) -> str:
    """Look up a user or host name; return an empty string if it is invalid or missing, as in some containers."""
    with suppress(KeyError, OSError, UnicodeError, UsageError):
        return statements.check_name(look_up().encode().decode()[: statements.NAME_LENGTH_MAX])
    return ""


def _ids(home: DataDirectory) -> tuple[str, str, str, str]:
    return str(home.root), format_id(home.owner), format_id(home.network), format_id(home.node)


def check_is_free(root: Path) -> None:
    """Raise `RefusedError` if the folder already contains a data directory."""
    if DataDirectory.exists(root):
        raise RefusedError(
            f"There is already a data directory in {root}.", at_terminal("Choose another folder with --home.")
        )


def read_invite(text: str) -> Invite:
    """Return the invite in a text; `UsageError` if there is none, `RefusedError` if it has expired."""
    invite = parse_invite(text)
    expires = invite.grant.expires
    if expires and SystemClock().now() > expires:
        raise RefusedError(f"This invite expired at {show_moment(expires)}.", "Ask for a new one.")
    return invite


async def join_network(root: Path, invite: Invite, *, name: str, passphrase: str | None) -> NewHome:
    """Create a new member's data directory from an invite, and ask the network for admission.

    The caller must call `note_words_shown` after it has displayed the recovery words. If the invite is rejected, the
    data directory is removed and `RefusedError` is raised.
    """
    new = _NewIdentity.make(name, passphrase)
    joined = statements.join(invite.one_time, new.owner.signing, invite.network, created=new.created, name=new.name)
    signed = (invite.card.founding_statement, invite.grant_statement, joined)
    credentials = Credentials((*map(encode_signed, signed), new.certificate(invite.network)), addresses_of(invite.card))
    before = _list_entries(root)
    home = new.lay_out(root, invite.network, invite.card.secret, credentials)
    try:
        if not credentials.addresses:
            return new.result(home, admitted=False)
        async with connect_home(root) as connection:
            facts = await _seek_admission(connection.link, _ADMISSION_SECONDS, _AFTER_REFUSAL_SECONDS)
            if not facts.admitted and (await ask_status(connection.link)).outdated:
                raise RefusedError(OUTDATED_INVITER, JOIN_AFTER_UPGRADE_HINT)
        if facts.refusal and not facts.admitted:
            raise RefusedError("Invite rejected: it was used before, or has been revoked.", "Ask for a new one.")
        return new.result(home, admitted=facts.admitted)
    except RefusedError:
        _remove_what_is_new(root, before)
        raise


async def _seek_admission(link: ControlClient, seconds: float, after_refusal: float) -> Greeted:
    """Poll the local node until a member has admitted it or the time is up; return the node's last greeting.

    After the first refusal, the wait continues for at most `after_refusal` seconds.
    """
    loop = asyncio.get_running_loop()
    give_up, refused = loop.time() + seconds, False
    while not (facts := await link.ask(Greet())).admitted and loop.time() < give_up:
        if facts.refusal and not refused:
            refused, give_up = True, min(give_up, loop.time() + after_refusal)
        await asyncio.sleep(_POLL_SECONDS)
    return facts


def is_home_of(root: Path, owner: OwnerKeys, card: ContactCard) -> bool:
    """Whether the folder already has a data directory of this owner and network.

    Raises `RefusedError` if it has a data directory of another owner or network.
    """
    if not DataDirectory.exists(root):
        return False
    home = DataDirectory.open(root)
    if (home.owner, home.network) != (owner.owner, card.network):
        raise RefusedError(
            f"There is already another data directory in {root}.", at_terminal("Choose another folder with --home.")
        )
    return True


class SourceReport(Struct, frozen=True):
    """The outcome of reading a recovery source, such as a backup disk or a bucket."""

    notes: Sequence[Hint] = ()
    """Sentences on how old the data is, on what is missing, and on what was skipped."""
    may_lack_newer: bool = False
    """Whether the source has something that could not be read, and that may be newer than what was recovered."""


class RecoverySource(Protocol):
    """A store to recover from, so that no member need answer."""

    async def read_into(self, connection: CommandContext) -> SourceReport:
        """Have the local node import the source's data."""
        ...


@asynccontextmanager
async def recovering(
    root: Path,
    entropy: bytes,
    card: ContactCard,
    *,
    name: str,
    passphrase: str | None,
    source: RecoverySource | None = None,
    on_outage: Callable[[Sequence[str]], None] | None = None,
) -> AsyncIterator[tuple[CommandContext, RecoveredHome]]:
    """Recover an owner's identity and catalogs into a new or existing data directory.

    Yields the connection and the result once the members have been asked. `entropy` is the secret in the recovery
    words. With `on_outage`, members that fall silent meanwhile are awaited, and it gets their names.

    Raises `UnreachableError` if no member answers and no source is given, and `RefusedError` if the members that answer
    do not know the owner. In both cases, a newly created data directory is removed, unless a member was refused because
    its capsa is too old.
    """
    new, before = _NewIdentity.make(name, passphrase, entropy=entropy), _list_entries(root)
    fresh = not is_home_of(root, new.owner, card)
    if fresh:
        credentials = Credentials(
            (encode_signed(card.founding_statement), new.certificate(card.network)), addresses_of(card)
        )
        new.lay_out(root, card.network, card.secret, credentials)
    # The owner has just typed the recovery words, which an existing data directory should record too.
    note_words_shown(root)
    owner, met = new.owner, False

    async def unlock(home: DataDirectory, link: ControlClient) -> OwnerKeys:
        return owner

    try:
        async with connect_home(root, unlock=unlock) as connection:
            connection.link.outages.on_wait = on_outage
            report = SourceReport() if source is None else await source.read_into(connection)
            if not fresh and not connection.facts.admitted:
                contacts = tuple(ContactLine(one.node, one.owner, one.addresses) for one in card.members)
                await connection.link.ask(DialContacts(contacts))
            facts = await _seek_admission(connection.link, _MEMBERSHIP_SECONDS, _MEMBERSHIP_AFTER_REFUSAL_SECONDS)
            if facts.refusal and not facts.admitted:
                raise RefusedError(
                    "No member that answers knows the owner of these recovery words as a member.",
                    "Check that the words and the card belong together, then ask the network's founder.",
                )
            pages = connection.catalog.pages
            recovered = await recover_catalogs(connection.link, connection.owner(), pages) if facts.admitted else None
            outdated = (await ask_status(connection.link)).outdated
            if recovered is None or not (recovered.answered or source):
                if outdated:
                    # These members have learnt of this computer, and would wait for it for ever if it were removed.
                    met = True
                    raise UnreachableError(describe_outdated(outdated), f"{UPGRADE_HINT} Then recover again.")
                raise UnreachableError(
                    "No member of the network answers at the addresses on this card.",
                    join_advice(_ASK_FOR_CARD, "" if fresh else _IF_REVOKED, FROM_DISK_HINT),
                )
            # From here on the data directory is usable, so it is kept even after an error.
            met = True
            roster = await connection.roster()
            warnings = (
                *report.notes,
                *([advise_on_outdated(outdated)] if outdated else []),
                *_warnings(recovered, roster, connection.home.owner, has_source=source is not None),
            )
            counts = recovered.paths, recovered.answered, recovered.others
            # In an existing data directory, the last count may report files as missing that the source has brought.
            needs_count = bool(passphrase) or (source is not None and not fresh)
            with connection.workers.running_inline(Lane.READ):
                search = await _count_once(connection, with_search=source is not None) if needs_count else None
            missing = Missing(is_catalog_whole=True)
            if source is not None:
                missing = await _find_missing(connection, search)
            missing.is_catalog_whole &= recovered.is_whole
            access_keys = await _find_inherited_keys(connection)
            inherited = _name_inherited(access_keys) + await _name_public_buckets(connection)
            advice = tuple(map(Advice.of, (*warnings, *_name_missing(missing), *inherited)))
            found = RecoveredHome(
                *_ids(connection.home),
                *counts,
                tuple(one.text for one in advice),
                complete=missing.is_nothing and not report.may_lack_newer,
                missing=tuple(missing.paths),
                damaged_snapshots=tuple(missing.snapshots),
                computers=recovered.computers,
                advice=advice,
                access_keys=access_keys,
            )
            yield replace(connection, facts=facts), found
    except BaseException:
        if fresh and not met:
            _remove_what_is_new(root, before)
        raise


async def _find_missing(connection: CommandContext, search: MissingSearch | None) -> Missing:
    """Return what cannot be restored: the result of an earlier search if that has finished, else of a new search."""
    missing = Missing()
    if search is not None and search.is_finished:
        missing = search.missing
    else:
        with unless_unreadable():
            missing = await find_missing(connection.link, await connection.contents())
    return missing


def _name_first(names: Sequence[str], count: int) -> str:
    """List the first of `count` names, and say how many more there are."""
    return join_words([*names[:_NAMED_MAX], *([f"{count - _NAMED_MAX:,} more"] if count > _NAMED_MAX else [])])


def _name_missing(missing: Missing) -> list[str]:
    """Return sentences that name the first of the files and snapshots that cannot be restored."""
    sentences, ids = [], [one[:ID_SHOWN] for one in missing.snapshots]
    if missing.files:
        names = _name_first(missing.paths, missing.files)
        sentences.append(f"The content of {count_of(missing.files, 'file')} is missing: {names}.")
    if ids:
        names = _name_first(ids, len(ids))
        sentences.append(f"{count_of(len(ids), 'snapshot')} cannot be restored completely: {names}.")
    if not missing.is_catalog_whole:
        sentences.append("A part of your catalog cannot be read, so further files may be missing.")
    return sentences


async def _find_inherited_keys(connection: CommandContext) -> tuple[str, ...]:
    """Return the names of the shared access keys that are neither removed nor expired."""
    with suppress_and_log(
        CapsaError, reason="The recovery reports an unreadable catalog, and no key works without it."
    ):
        now, found = connection.clock.now(), await read_shared_keys(await connection.contents())
        return tuple(one.key.name for one in found if not one.is_removed and not one.key.has_expired(now))
    return ()


async def _name_public_buckets(connection: CommandContext) -> list[Advice]:
    """Return a notice if any bucket has a policy, because a target lacks the removals since its last update."""
    with suppress_and_log(CapsaError, reason="The recovery reports an unreadable catalog."):
        if buckets := [policy.bucket for policy in await read_policies(await connection.contents())]:
            return [
                f"Once this computer serves S3, everybody can read objects in these buckets: {', '.join(buckets)}."
                + advise("If one of them was made private meanwhile, delete its policy again.")
            ]
    return []


def _name_inherited(access_keys: Sequence[str]) -> list[Advice]:
    if not access_keys:
        return []
    return [
        f"This computer inherits the shared access keys {', '.join(access_keys)}."
        + advise("If one of them was removed or is known to a thief, run `capsa access remove NAME`.")
    ]


async def _count_once(connection: CommandContext, *, with_search: bool) -> MissingSearch | None:
    """Count the stored files while the keys are unlocked, giving up if that takes long.

    Without a count, the health status cannot be green while the keys are locked. With `with_search`, the same walk also
    searches for missing files, and that search is returned.
    """
    search = None
    with suppress_and_log(CapsaError, TimeoutError, reason="The health status asks for the count if it is missing."):
        async with asyncio.timeout(_COUNT_SECONDS) as deadline:
            async for _ in attempts(None, _POLL_SECONDS):
                if not (summary := await ask_summary(connection.link)).searching:
                    break
            contents = await connection.contents()
            search = MissingSearch(connection.link, contents, deadline) if with_search else None
            await count_files(connection.link, contents, summary, connection.clock.now(), search)
    return search


def _warnings(recovered: Recovered, roster: Roster, owner: OwnerId, *, has_source: bool) -> tuple[Hint, ...]:
    """Say why files may be missing after a recovery."""
    has_few = recovered.answered < ANSWERS_WANTED and bool(recovered.others or not has_source)
    warnings: list[Hint] = [_warn_of_few_answers(recovered.answered, recovered.others)] if has_few else []
    warnings += _name_silent(recovered, roster, owner)
    # The owner's other computers count as one member, so the network has no member besides the owner.
    if recovered.computers and recovered.others == 1:
        warnings = [*_warn_of_silent_computers(recovered, roster, owner)]
    warnings += _warn_of_departure(roster, owner)
    for devices, sentence, advice in (
        (recovered.fallen_back, _FALLEN_BACK, Advice()),
        (recovered.unreadable, _UNREADABLE, _ADD_TARGET),
        (recovered.behind, _BEHIND, _FIND_CATALOG),
    ):
        warnings += [sentence.format(roster.device_name(device) or format_id(device)) + advice for device in devices]
    return (*warnings, *(join_advice(one.message, one.advice) for one in check_lost_catalogs(recovered.lost_catalogs)))


def _name_silent(recovered: Recovered, roster: Roster, owner: OwnerId) -> list[str]:
    """Name the members that could not be asked; also the owner's computers, if no member could speak for them."""
    members = set(roster.nodes.values()) - recovered.answering - {owner}
    names = sorted([*map(roster.name_of, members), *(() if recovered.answered else recovered.silent)])
    return [f"{_name_first(names, len(names))} did not answer."] if names else []


def _warn_of_departure(roster: Roster, owner: OwnerId) -> list[Hint]:
    """Warn if the owner's last computer has left the network, because it may have gone on making backups elsewhere."""
    computers = [node for node, its_owner in roster.nodes.items() if its_owner == owner]
    revoked = roster.revoked_devices(owner) & roster.ledger.certificates.keys()
    if len(computers) != 1 or not revoked or roster.predecessors(computers[0]):
        return []
    return [
        "Your last computer has left this network, or was revoked. If it went on alone, your disk has newer backups."
        + advise(
            "To get those, run `capsa recover --home DIR --from DISK` with a new DIR.",
            web="To get those, recover from that disk.",
        )
    ]


def _warn_of_silent_computers(recovered: Recovered, roster: Roster, owner: OwnerId) -> list[str]:
    """Say whose files may be missing, in a network that has only the owner's own computers.

    A computer that answers hides none of its own changes, so the number of members does not matter.
    """
    computers = {node for node, its_owner in roster.nodes.items() if its_owner == owner}
    # A computer that never ran a node is in the roster, but is not among the named silent computers.
    if recovered.silent or len(computers) > recovered.computers + 1:
        names = join_words(sorted(recovered.silent)) or "Another of your computers"
        return [f"{names} did not answer, so very recent files from there may be missing."]
    if roster.revoked_devices(owner):
        return ["If the last changes of a revoked computer reached no other computer, they are missing."]
    return []


def _warn_of_few_answers(answered: int, others: int) -> Hint:
    if answered >= others:
        if not others:
            return "The network has no other member to ask, so very recent files may be missing."
        return (
            f"Every other member answered, but the network has only {count_of(others, 'other member')}. If your "
            "latest changes reached no member, very recent files may be missing."
        )
    warning = f"Only {answered} of {others} other members answered; very recent files may be missing."
    return warning + at_terminal("Run `capsa recover` here again when more are online.")


def addresses_of(card: ContactCard) -> tuple[str, ...]:
    """Return each address on a contact card once."""
    return tuple(dict.fromkeys(address for contact in card.members for address in contact.addresses))


def _list_entries(root: Path) -> set[Path] | None:
    return set(root.iterdir()) if is_directory(root) else None


def _remove_what_is_new(root: Path, before: set[Path] | None) -> None:
    """Undo a failed join or recovery by deleting the entries that it added to the folder.

    `before` lists the folder's earlier entries. None means that the folder did not exist, so it is deleted too.
    """
    if before is None:
        shutil.rmtree(root)
        return
    for path in set(root.iterdir()) - before:
        if is_directory(path) and not is_symbolic_link(path):
            shutil.rmtree(path)
        else:
            path.unlink()
