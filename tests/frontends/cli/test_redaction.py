"""No message repeats a secret that was typed, wherever it was typed."""

from __future__ import annotations

from pathlib import Path

import pytest

from capsa.api.home.recovery_phrase import phrase_of
from capsa.core.files.caps import Cap, format_cap
from capsa.core.members.cards import Invite, format_card, format_invite, make_card
from capsa.frontends.cli.output import conceal
from tests.core.cast import seed
from tests.core.genuine import CARD, IDS, INVITE
from tests.frontends.cli.inprocess import Capsa, run

NOWHERE = make_card(CARD.founding_statement, CARD.secret, ())
"""Names no address, so that no command dials one."""
CAP = format_cap(Cap(IDS[0], seed("key")))
WORDS = phrase_of(seed("entropy"))
SECRETS = {
    "cap": (CAP, CAP[10:]),
    "quoted cap": (f"<{CAP}>", CAP[10:]),
    "mistyped cap": (CAP.replace("capsa", "casa"), CAP[10:]),
    "card": (format_card(NOWHERE), format_card(NOWHERE)[11:60]),
    "invite": (invite := format_invite(Invite(NOWHERE, INVITE.grant_statement, INVITE.seed)), invite[13:60]),
    "words": (WORDS, WORDS.split()[9]),
    "mistyped words": (WORDS.replace(WORDS.split()[5], "xyzzy"), WORDS.split()[2]),
}
COMMANDS = [
    *("put {}", "put -r {}", "get {}", "get -r {}", "get --cap-file {}", "ls {}", "ls a {}", "info {}", "share {}"),
    *("history {}", "rm {}", "rm -r {}", "bin restore {}", "bin {}", "wait {}", "kit -o {}/x", "status --home {}"),
    *("up --listen {}", "invite --expires {}", "unlock --for={}", "passphrase --new-passphrase-file {}", "help {}"),
    *("{}", "join {}", "recover {}"),
]


@pytest.mark.parametrize("secret", SECRETS)
def test_secrets_are_told_by_their_form(secret: str) -> None:
    typed, part = SECRETS[secret]
    told = conceal(f"{typed} cannot be read: No such file or directory.")
    assert part not in told
    assert told.endswith(" cannot be read: No such file or directory.")


@pytest.mark.parametrize("words", COMMANDS)
def test_no_command_repeats_a_cap(alone: Capsa, words: str) -> None:
    _, documents = alone(*(word.replace("{}", CAP) for word in words.split()))
    assert CAP[10:] not in alone.stderr + str(documents)


@pytest.mark.parametrize("words", ["join {}", "join --invite-file {}", "recover {}", "recover --kit {}", "init {}"])
def test_nor_does_one_that_makes_a_home_repeat_words(tmp_path: Path, words: str) -> None:
    outcome = run(tmp_path / "home", *(word.replace("{}", WORDS) for word in words.split()))
    assert outcome.code
    assert WORDS.split()[9] not in outcome.stderr + str(outcome.documents)


@pytest.mark.parametrize(
    "words",
    [
        "unlock hunter2",
        "init hunter2",
        "ls --passphrase=hunter2",
        "ls --no-passphrase=hunter2",
        "passphrase --new-passphrase-file hunter2",
    ],
)
def test_a_passphrase_in_the_wrong_place_is_not_repeated(alone: Capsa, words: str) -> None:
    assert alone(*words.split())[0]
    assert "hunter2" not in alone.stderr


def test_what_is_no_secret_stays() -> None:
    hint = "Give an invite; it begins with capsa-invite:."
    assert conceal(hint) == hint
    told = "Nothing is stored under photos/2024/sea.jpg. See 'capsa ls' for what is on this disk, or who has it by now."
    assert conceal(told) == told
    assert conceal(f"node {'a' * 52} and block b{'a' * 58}, {'ab12' * 16}").count("(") == 0
