"""Ann's backups, kept by Ben, and a new computer of hers: beside the first one, or in its place. Real nodes run."""

from __future__ import annotations

from contextlib import contextmanager

from tests.frontends.cli.commands.backing import User
from tests.frontends.cli.inprocess import run_well
from tests.frontends.cli.networks import start, until_alive
from tests.homes import stop_all

COMPUTERS = ["second", "recovered"]


class Move:
    """The users at the `old` and the `new` computer, whose homes may be set before `begin` and `go_on`."""

    def __init__(self, root):
        self.old, self.new = (User(root / name, root / f"{name} home") for name in ("old", "new"))
        self.ben, self.nodes, self._words = root / "ben home", {}, root / "words"
        self.old.folder.mkdir()
        self.new.folder.mkdir()

    def begin(self):
        """Start the old computer, and Ben's."""
        words = self.old("init", "--name", "Ann", "--copies", "1").last["phrase"]
        self._words.write_text(words if isinstance(words, str) else " ".join(words))
        self.nodes["old"] = start(self.old.home, capacity="0")
        run_well(self.ben, "join", "--name", "Ben", stdin=self.old("invite").last["invite"].encode())
        self.nodes["ben"] = start(self.ben)
        until_alive(self.old.home, 2)

    def go_on(self, computer):
        """Start the new computer, as one of `COMPUTERS`."""
        if computer == "recovered":
            self.nodes.pop("old").kill()
        card, replaces = run_well(self.ben, "card").last["card"], "Ann" if computer == "recovered" else ""
        self.new("recover", card, "--phrase-file", self._words, "--name", "new", "--replaces", replaces)
        self.nodes["new"] = start(self.new.home, capacity="0")
        until_alive(self.new.home, len(self.nodes))


@contextmanager
def moving(root):
    """Yield a `Move`, and stop its nodes."""
    move = Move(root)
    try:
        yield move
    finally:
        stop_all(list(move.nodes.values()))
