"""Bugs in what nodes do for each other and for their owners' commands."""

from __future__ import annotations

from typing import Final

from capsa.testing.swarm.plans import FaultKind
from capsa.testing.swarm.violations import Invariant
from capsa.testing.world.lying.lies import Lie
from tests.mutants.mutant import GONE, Edit, Mutant, mutant
from tests.mutants.needs import any_of, leaving

NODE: Final[tuple[Mutant, ...]] = (
    mutant(
        "a receipt promises what is not here",
        GONE,
        Edit(
            "node/peer_handlers.py",
            """
            held = await self._held(session, asked)
""",
            """
            held = set(asked)
""",
        ),
    ),
    mutant(
        "a receipt is given for a claim that is not kept",
        {Invariant.COPIES_EXIST},
        Edit(
            "node/peer_handlers.py",
            """
            await self._guests.claim(part)
        except NoSpaceError as refusal:
            await self._allowance.claim(part, refusal)
""",
            """
        except NoSpaceError as refusal:
            await self._allowance.claim(part, refusal)
""",
        ),
        Edit(
            "node/peer_handlers.py",
            """
            held = await self._held(session, asked)
""",
            """
            held = set(asked) - set(await self._store.missing(asked))
""",
        ),
    ),
    mutant(
        "nobody makes the copies of a home that is gone",
        {Invariant.REPAIRED},
        Edit(
            "node/copies/orphans.py",
            """
        planned, now = self._sender.choose(part, needs, self._refusals), self._clock.now()
""",
            """
        planned, now = self._sender.choose(part, {}, self._refusals), self._clock.now()
""",
        ),
        needs=leaving,
    ),
    mutant(
        "a made-up proof of having a block is believed",
        {Invariant.COPIES_EXIST},
        Edit(
            "node/copies/survey.py",
            """
                matches = block not in here or await self._proves_sample(proof, node, block, nonce)
""",
            """
                matches = True
""",
        ),
        needs=any_of(Lie.FALSE_HAVE),
    ),
    mutant(
        "what is short of copies is never completed",
        {Invariant.REPLICATED},
        Edit(
            "node/copies/replicator.py",
            """
        return is_due and digest not in self._replicating
""",
            """
        return is_due and digest in self._replicating
""",
        ),
    ),
    mutant(
        "copies that are left for later are not noted",
        {Invariant.REPLICATED},
        Edit(
            "node/copies/replicator.py",
            """
        await self._on_disk(self._offloaded.expect, part, elsewhere, self._liveness.holders())
        self.wake()
""",
            """
        self.wake()
""",
        ),
    ),
    mutant(
        "whatever is asked about has all its copies",
        {Invariant.COPIES_COUNTED},
        Edit(
            "node/control/puts.py",
            """
            tuple(max(0, one.durable - gone) for one, gone in zip(found, own, strict=True)),
""",
            """
            tuple(one.wanted for one in found),
""",
        ),
    ),
    mutant(
        "a lost store is not refilled",
        {Invariant.REPLICATED, Invariant.READS_BACK},
        Edit(
            "node/store/refill.py",
            """
        if await self.is_due():
            await self._refill()
""",
            """
        await self.is_due()
""",
        ),
        needs=any_of(FaultKind.LOST_STORE),
    ),
    mutant(
        "a release is told to nobody else",
        {Invariant.REPLICATED},
        Edit(
            "node/copies/releases.py",
            """
        nodes = (*self._peers.members.others(), self._config.node)
""",
            """
        nodes = (self._config.node,)
""",
        ),
    ),
    mutant(
        "the bin is emptied at once",
        {Invariant.NOTHING_DROPPED},
        Edit(
            "core/store/collection.py",
            """
        return min([now - bin_seconds, *(earliest - 1.0 for _, earliest in self.slots)])
""",
            """
        return now
""",
        ),
    ),
    mutant(
        "a head's number is handed out twice",
        {Invariant.HEADS_GROW},
        Edit(
            "node/state/tables.py",
            """
        self.set_value(key, number.to_bytes(8, "big"))
        return number
""",
            """
        return number
""",
        ),
    ),
    mutant(
        "two commands hold the head lock at once",
        {Invariant.READS_BACK, Invariant.HEADS_GROW},
        Edit(
            "node/control/catalog.py",
            """
        await self._lock.acquire()
        self._holder = session
""",
            """
        self._holder = session
""",
        ),
        Edit(
            "node/control/catalog.py",
            """
        return self._holder is session
""",
            """
        return True
""",
        ),
        Edit(
            "node/control/catalog.py",
            """
            self._holder = None
            self._lock.release()
""",
            """
            self._holder = None
""",
        ),
    ),
    mutant(
        "an older head counts for the newest",
        {Invariant.HEADS_GROW, Invariant.READS_BACK},
        Edit(
            "core/catalog/heads.py",
            """
        if (head.sequence, head.digest) > (present.sequence, present.digest):
""",
            """
        if (head.sequence, head.digest) < (present.sequence, present.digest):
""",
        ),
    ),
    mutant(
        "others' heads are forgotten in a restart, and with them a fork",
        {Invariant.FORKS_TOLD},
        Edit(
            "node/state/tables.py",
            """
        self.database.each("INSERT OR IGNORE INTO heads VALUES(?,?)", list(heads))
""",
            "\n",
        ),
        needs=any_of(Lie.FORKED_HEAD),
    ),
    mutant(
        "a cancellation is swallowed",
        {Invariant.ALIVE},
        Edit(
            "runtime.py",
            """
            await event.wait()
    except TimeoutError:
""",
            """
            await event.wait()
    except (TimeoutError, asyncio.CancelledError):
""",
        ),
    ),
    mutant(
        "each ping leaves a task behind",
        {Invariant.BOUNDED},
        Edit(
            "node/peers/prober.py",
            """
        reply = await session.call(ProbePing(self._members.table.rumours(node), nonce), timeout=timeout)
        self.heard(session)
""",
            """
        reply = await session.call(ProbePing(self._members.table.rumours(node), nonce), timeout=timeout)
        self.heard(session)
        await session.wait_closed()
""",
        ),
    ),
)
