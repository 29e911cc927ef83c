"""What today's node says of the network, values of later versions among it, heard by the code of capsa 0.1.0."""

from __future__ import annotations

import json
import os
import subprocess
import sys

import msgspec
import pytest

from capsa.core.gossip.sync import Gossip
from capsa.core.members.roster import Roster
from capsa.core.messages import Sync
from capsa.core.signatures import encode_signed
from tests.core.later_values import GROWN, LARGE, MEMBERSHIP, UNREAD
from tests.releases.capsas import FIRST, released

HEAR = """
import json, sys, msgspec
from capsa.core.gossip import Gossip
from capsa.core.messages import Sync
from capsa.core.signing import encode_signed
from capsa.core.trust import Roster
founding, *said = (bytes.fromhex(line) for line in sys.stdin.read().split())
gossip = Gossip(founding, Roster.evaluate)
for message in said:
    sync = msgspec.msgpack.decode(message, type=Sync)
    gossip.absorb(sync)
known = [encode_signed(signed).hex() for signed in gossip.statements()]
print(json.dumps({"known": known, "answer": msgspec.msgpack.encode(gossip.answer(sync)).hex()}))
"""


@pytest.mark.full
def test_the_first_release_takes_all_that_it_can_read_and_is_not_told_the_rest_again() -> None:
    first = released(FIRST)
    gossip = Gossip(MEMBERSHIP[0], Roster.evaluate)
    learned = gossip.absorb(Sync(statements=tuple(MEMBERSHIP), others=(*UNREAD, *GROWN, LARGE)))
    said = [msgspec.msgpack.encode(message) for message in (learned.news(), gossip.answer(Sync(others=())))]
    heard = subprocess.run(
        [sys.executable, "-c", HEAR],
        input="\n".join(part.hex() for part in (MEMBERSHIP[0], *said)),
        env={**os.environ, **first.environment},
        check=True,
        capture_output=True,
        text=True,
    )
    told = json.loads(heard.stdout)
    plain = {encode_signed(signed).hex() for signed in gossip.statements()}
    assert set(told["known"]) == plain > {blob.hex() for blob in MEMBERSHIP}
    answer = msgspec.msgpack.decode(bytes.fromhex(told["answer"]), type=Sync)
    assert not gossip.absorb(answer)
    reply = gossip.answer(answer)
    assert (reply.statements, reply.records, reply.heads, reply.others) == ((), (), (), ())
