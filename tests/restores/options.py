"""At the end of a history, draw options of `backup` and `restore`, and compare their results with a model."""

from __future__ import annotations

import os
import stat
import subprocess
import sys
from contextlib import contextmanager
from fnmatch import fnmatchcase
from pathlib import Path

from tests.restores.oracle import describe, differences
from tests.restores.trees import FIXED, remove

PLAIN = ("work/one.log", "work/two.txt", "work/old/three.log", "work/old/four.txt", "mail/five.txt", "mail/six.log")
"""Files with names that need no escaping in patterns. They are added to the generated folder."""
PATTERNS = ("*.log", "*.txt", "old", "work", "mail", "two.txt", "/work/old", "/mail/five.txt")
EXTRA = ("work/extra.log", "work/old/extra.txt", "mail/extra.txt")
"""Files that a destination has, and the backup does not."""
ACCESS = ("mode", "owner", "attributes")
GNU_TAR = ("tar", "--acls", "--xattrs", "--xattrs-include=*", "--numeric-owner", "--warning=none")
BSDTAR = ("bsdtar", "--acls", "--xattrs", "--numeric-owner")


def call(*words, cwd=None, check=True):
    """Run another program, and return its output."""
    restic = {"RESTIC_REPOSITORY": os.path.abspath("restic"), "RESTIC_PASSWORD": "dummy", "HOME": os.getcwd()}
    return subprocess.run(words, cwd=cwd, env=os.environ | restic, capture_output=True, check=check).stdout


def matches(pattern, path):
    """Whether one of the `PATTERNS` matches a path within the folder, or a folder above it."""
    if pattern.startswith("/"):
        return f"/{path}/".startswith(f"{pattern}/")
    return any(fnmatchcase(name, pattern) for name in path.split("/"))


def is_selected(patterns, path):
    """Whether the last pattern that matches a path is no negation."""
    matching = [one for one in patterns if matches(one.removeprefix("!"), path)]
    return bool(matching) and not matching[-1].startswith("!")


def existing(folder, names):
    return {name for name in names if Path(folder, name).exists()}


@contextmanager
def exclude_file(text, give):
    """Yield the path of an exclude file. Where the system allows it, that is a pipe, which can be read only once."""
    if sys.platform != "linux":
        Path("excludes").write_text(text)
        yield "excludes"
        return
    reading, writing = os.pipe()
    with open(reading, "rb"):
        os.write(writing, text.encode())
        os.close(writing)
        give(reading)
        yield f"/dev/fd/{reading}"


class OptionTrials:
    """Trials of options on the folder of a history. Each has an empty folder `o` to itself."""

    def __init__(self, history, *, with_oracles):
        self.history, self.rng, self.with_oracles = history, history.rng, with_oracles
        self.state = {}

    def run(self):
        history = self.history
        if history.is_closed(describe(history.source.top)):
            return
        self.write("a/tree", PLAIN)
        self.state = describe(history.source.top)
        self.capsa("backup", "a/tree")
        trials = [self.existing_destination, self.filters, self.single_file, self.several_sources, self.imported]
        trials += [self.tar_stream] if sys.platform == "linux" else []
        trials.append(self.included_in_place)  # last, since it changes the folder
        drawn = trials if self.with_oracles else self.rng.sample(trials, 2)
        for trial in filter(drawn.__contains__, trials):
            os.mkdir("o")  # one letter, so that the longest paths still fit
            history.give("o")
            trial()
            remove(b"o")
            history.reached[f"option: {trial.__name__}"] += 1

    def capsa(self, *words, code=0):
        outcome = self.history.capsa(*words)
        assert outcome.code == code, (words, outcome.stderr)
        return outcome

    def write(self, folder, names):
        for name in names:
            Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, name).write_text(name)
            for path in (Path(name), *Path(name).parents[:-1]):
                self.history.give(folder / path)
                os.chmod(folder / path, 0o755)

    def existing_destination(self):
        self.write("o", ["tree/diary"])
        os.chmod("o/tree", self.rng.choice((0o700, 0o750, 0o2775, 0o1777, 0o700 if os.name == "nt" else 0o500)))
        before = describe(b"o/tree")
        self.capsa("restore", "tree", "--privileged", *self.rng.choice((("--into", "o/tree"), ("-o", "o"))))
        after = describe(b"o/tree")
        before[b""]["time"] = after[b""]["time"]
        assert not (found := differences(self.state | before, after)), ("the destination", found)
        os.chmod("o/tree", 0o700)

    def filters(self):
        rng = self.rng
        include = [rng.choice(("", "", "!")) + one for one in rng.sample(PATTERNS, rng.randrange(4))]
        exclude = rng.sample(PATTERNS, rng.randrange(3))
        chosen = {name for name in PLAIN + EXTRA if not include or is_selected(include, name)}
        chosen = {name for name in chosen if not is_selected(exclude, name)}
        if chosen.isdisjoint(PLAIN):
            return self.filters()
        self.write("o", [f"site/{name}" for name in EXTRA])
        words = [f"--include={self.spelled(one)}" for one in include]
        words += [f"--exclude={self.spelled(one)}" for one in exclude]
        self.capsa("restore", "tree", "--into", "o/site", "--privileged", "--delete", "--yes", *words)
        assert existing("o/site", PLAIN + EXTRA) == chosen.symmetric_difference(EXTRA), ("filters", words)
        if self.with_oracles:  # restic takes only one kind of filter at a time
            call("restic", "backup", "work", "mail", cwd="a/tree")
            for kind, patterns in (("include", include), ("exclude", exclude)):
                call("restic", "restore", "latest", "-t", f"o/{kind}", *(f"--{kind}={one}" for one in patterns))
            assert existing("o/include", PLAIN) & existing("o/exclude", PLAIN) == existing("o/site", PLAIN), words
        return None

    def spelled(self, pattern):
        """Return a pattern that is a path in one of the forms in which people type it."""
        sign, path = "!" * pattern.startswith("!"), pattern.removeprefix("!")
        tops = ("", "tree", "o/site", "./o/site", os.path.abspath("o/site"), os.path.abspath("a/tree"))
        return sign + self.rng.choice(tops) + path if path.startswith("/") else pattern

    def single_file(self):
        name = self.rng.choice(PLAIN)
        path, expected = f"a/tree/{name}", describe(os.fsencode(f"a/tree/{name}"))
        self.capsa("backup", path, "--as", "single")
        before = describe(b"o")[b""]
        self.capsa("restore", self.rng.choice(("single", f"tree/{name}")), self.rng.choice(("-o", "--into")), "o")
        [restored] = os.listdir(b"o")
        assert not (found := differences(expected, describe(b"o/" + restored))), ("a single file", found)
        assert all(describe(b"o")[b""][fact] == before[fact] for fact in ACCESS)

    def several_sources(self):
        pattern = self.rng.choice(("*.log", "*.txt", "old"))
        self.write("o", [f"from/{name}" for name in (*PLAIN, "loose.log", "loose.txt")])
        sources = self.rng.sample(("work", "mail", "loose.log", "loose.txt"), 4)
        with exclude_file(pattern, self.history.give) as file:
            option = self.rng.choice((("--exclude", pattern), ("--exclude-file", file)))
            self.capsa("backup", *(f"o/from/{name}" for name in sources), *option)
        names = {*PLAIN, "loose.log", "loose.txt"}
        stored = names & {line["key"] for line in self.capsa("ls").documents}
        assert stored == {name for name in names if not matches(pattern, name)}, ("several sources", option)

    def imported(self):
        self.capsa("backup", "a/tree", "--as", "past", "--time", "2020-01-01")
        self.capsa("restore", "past", "--at", "2020-01-01", "--into", "o/tree", "--privileged")
        assert not (found := differences(self.state, describe(b"o/tree"))), ("an import", found)
        assert f"past/{PLAIN[0]}" in {line["key"] for line in self.capsa("find", "one", "--at", "2020-01-01").documents}

    def tar_stream(self):
        """Wherever a tar program restores the folder from its own archive, it must do so from capsa's."""
        with open("o/ours.tar", "wb") as out:
            failed = self.history.export(out).failed
        assert failed == sum(one["type"] == stat.S_IFSOCK for one in self.state.values())
        for program in (GNU_TAR, BSDTAR) if self.with_oracles else (GNU_TAR,):
            call(*program, "--format=pax", "-cf", "o/own.tar", "-C", "a", "tree", check=False)
            excused = differences(self.state, self.extracted(program, "o/own.tar"), ["holes"])
            assert len(self.state.keys() - excused.keys()) >= FIXED or b"" in excused  # all may inherit its ACL
            for path, facts in differences(self.state, self.extracted(program, "o/ours.tar"), ["holes"]).items():
                # bsdtar takes the fraction of a time before 1970 for positive.
                is_misread = program is BSDTAR and facts == {"time"} and self.state[path]["time"] == -1
                assert path in excused or is_misread, ("a tar stream", program[0], path, facts)

    def extracted(self, program, archive):
        call(*program, "-xpf", archive, "-C", "o", check=False)
        found = describe(b"o/tree")
        remove(b"o/tree")
        return found

    def included_in_place(self):
        name, top = self.rng.choice(PLAIN), self.history.source.top
        os.remove(f"a/tree/{name}")
        for folder in Path(name).parents:
            os.chmod("a/tree" / folder, self.rng.choice((0o700, 0o711, 0o770)))
        expected = self.state | describe(top)
        self.capsa("restore", "tree", "--in-place", "--include", name)
        assert not (found := differences(expected, describe(top), ["time"])), ("the parent folders", found)
