"""Decide whether the requests for one name could have been answered by a single register.

A history is *linearizable* (Herlihy and Wing, 1990) if each request can be given one moment between its start and its
end, such that the answers are right in the order of these moments. The search follows the history's events, and keeps
every state that is still possible (Lowe, "Testing for linearizability", 2017). This module is pure.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from enum import Enum, auto
from typing import Final

from msgspec import Struct

ABSENT: Final = None
"""The value of a name that does not exist, as at the start of a history."""


class _Anything(Enum):
    ANY = auto()


ANY: Final = _Anything.ANY
"""The condition of an unconditional write, and what a read stores."""


class Answer(Enum):
    """What a client was told."""

    DONE = auto()
    REFUSED = auto()
    """The condition did not hold, and nothing was changed."""
    FAILED = auto()
    """The server reported an error. The write takes effect before the next change that succeeds, or never."""
    NONE = auto()
    """No answer came, so the write may take effect at any later time."""


class Request(Struct, frozen=True):
    """A read, a write or a deletion. A read is a request that expects what it has returned, and stores nothing."""

    began: float
    ended: float
    expects: Hashable = ANY
    stores: Hashable = ANY
    answer: Answer = Answer.DONE
    note: str = ""
    """Anything that helps to understand a wrong answer, such as the host that gave it."""

    @property
    def is_open(self) -> bool:
        """Whether it is unknown if the request has taken effect."""
        return self.answer in (Answer.FAILED, Answer.NONE)

    def supersedes(self, other: Request) -> bool:
        """Whether another request can no longer take effect after this one."""
        is_change = self.answer is Answer.DONE and self.stores is not ANY
        return is_change and other.answer is Answer.FAILED and other.ended < self.began


class _State(Struct, frozen=True):
    value: Hashable
    spent: frozenset[int]
    """The running and open requests that have taken effect or no longer can, by their places in the history."""


def find_impossible(history: Sequence[Request]) -> Request | None:
    """Return the first request whose answer no order of the requests explains; None if the history is linearizable."""
    starts = ((one.began, False, place) for place, one in enumerate(history))
    ends = ((one.ended, True, place) for place, one in enumerate(history) if not one.is_open)
    running, states = dict[int, Request](), {_State(ABSENT, frozenset())}
    for _, is_end, place in sorted((*starts, *ends)):
        if not is_end:
            running[place] = history[place]
            continue
        if not (states := _after(place, states, running)):
            return history[place]
        over = {place, *(other for other, request in running.items() if history[place].supersedes(request))}
        running = {other: request for other, request in running.items() if other not in over}
        states = _most_open((_State(state.value, state.spent - over) for state in states), running)
    return None


def _after(place: int, states: set[_State], running: Mapping[int, Request]) -> set[_State]:
    """Return the states in which a request has taken effect, possibly after other running requests."""
    found, seen = set[_State](), set(states)
    while states:
        found |= {state for state in states if place in state.spent}
        steps = (_step(state, other, running) for state in states if place not in state.spent for other in running)
        following = {state for state in steps if state is not None}
        states = _most_open(seen | following, running) - seen
        seen |= states
    return found


def _step(state: _State, place: int, running: Mapping[int, Request]) -> _State | None:
    """Return the state after a request has taken effect; None if it could not have got its answer in this state."""
    request = running[place]
    holds = request.expects is ANY or request.expects == state.value
    if place in state.spent or holds == (request.answer is Answer.REFUSED):
        return None
    value = request.stores if holds and request.stores is not ANY else state.value
    return _State(value, state.spent | {place, *(one for one in running if request.supersedes(running[one]))})


def _most_open(states: Iterable[_State], running: Mapping[int, Request]) -> set[_State]:
    """Drop each state that differs from another one only in having spent more of the open requests."""
    still_open = {place for place, request in running.items() if request.is_open}
    alike = defaultdict[_State, list[_State]](list)
    for state in sorted(states, key=lambda state: len(state.spent)):
        kept = alike[_State(state.value, state.spent - still_open)]
        if not any(other.spent <= state.spent for other in kept):
            kept.append(state)
    return {state for kept in alike.values() for state in kept}
