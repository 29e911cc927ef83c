"""The checker of histories accepts what one register can answer, and nothing else."""

from __future__ import annotations

import random
from itertools import combinations, permutations

import pytest

from capsa.testing.linearizability import ABSENT, ANY, Answer, Request, find_impossible


def write(value, began, ended, answer=Answer.DONE, expects=ANY):
    return Request(began, ended, expects, value, answer)


def read(value, began, ended):
    return Request(began, ended, expects=value)


@pytest.mark.parametrize(
    "history",
    [
        pytest.param([write("a", 0, 1), read(ABSENT, 2, 3)], id="a stale read"),
        pytest.param([write("a", 0, 9), read("a", 1, 2), read(ABSENT, 3, 4)], id="a write is seen and then missed"),
        pytest.param([write("a", 0, 2, expects=ABSENT), write("b", 1, 3, expects=ABSENT)], id="two take one lock"),
        pytest.param([write("a", 0, 1, Answer.REFUSED, ABSENT)], id="a free lock is refused"),
        pytest.param([write("a", 0, 1, Answer.FAILED), write(ABSENT, 2, 3), read("a", 4, 5)], id="a failure returns"),
    ],
)
def test_the_last_answer_is_impossible(history):
    assert find_impossible(history) == history[-1]
    assert find_impossible(history[:-1]) is None


def test_a_write_without_an_answer_may_take_effect_at_any_later_time():
    assert find_impossible([write("a", 0, 1, Answer.NONE), write(ABSENT, 2, 3), read("a", 4, 5)]) is None


def test_many_failed_writes_do_not_make_the_search_explode():
    failed = [write(number, number, number + 0.5, Answer.NONE) for number in range(100)]
    assert find_impossible([*failed, read(7, 200, 201), read(3, 202, 203), read(7, 204, 205)]) == read(7, 204, 205)


def is_right_in_order(order):
    value = ABSENT
    for request in order:
        holds = request.expects in (ANY, value)
        if holds == (request.answer is Answer.REFUSED):
            return False
        value = request.stores if holds and request.stores is not ANY else value
    pairs = combinations(order, 2)
    return not any(one.supersedes(later) or (not later.is_open and later.ended < one.began) for one, later in pairs)


def has_right_order(history):
    certain, open_ones = [one for one in history if not one.is_open], [one for one in history if one.is_open]
    choices = (some for size in range(len(open_ones) + 1) for some in combinations(open_ones, size))
    return any(is_right_in_order(order) for some in choices for order in permutations([*certain, *some]))


def test_the_search_agrees_with_trying_every_order():
    rng, verdicts = random.Random(1), []
    for _ in range(500):
        history = []
        for _ in range(5):
            began, values = rng.uniform(0, 10), [ANY, ANY, ABSENT, "a", "b"]
            answer = rng.choice([Answer.DONE, Answer.DONE, *Answer])
            history.append(Request(began, began + rng.uniform(0, 4), rng.choice(values), rng.choice(values), answer))
        verdicts.append(has_right_order(history))
        assert (find_impossible(history) is None) == verdicts[-1], history
    assert 100 < sum(verdicts) < 400
