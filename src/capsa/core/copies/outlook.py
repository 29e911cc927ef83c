"""Explain to the user what missing copies are waiting for, so that no message wrongly says they are being made."""

from __future__ import annotations

from msgspec import Struct

from capsa.advice import Advice, advise


class CopyOutlook(Struct, frozen=True):
    """The circumstances that decide whether missing copies can be made."""

    others: int
    """How many other computers the network has."""
    online: int
    """How many of the other computers are online."""
    is_serving: bool = True
    """Whether a node keeps running after the command."""
    is_shut_out: bool = False
    is_paused: bool = False
    has_targets: bool = False
    """Whether the copies go to backup targets, such as disks or buckets, instead of other computers."""
    has_only_same_disk: bool = False
    """Whether there are targets, and all of them are on the same disk as the files."""
    has_one_owner: bool = False
    """Whether all other computers are the owner's own, as the hosts of a cluster are."""
    default_copies: int = 0
    """The owner's default number of remote copies."""

    def advise_without_members(self) -> Advice:
        """Say why new data lacks copies and what helps, if there is no other computer; else return empty advice."""
        if self.others or self.is_shut_out:
            return Advice()
        if self.has_only_same_disk:
            return advise(
                "A target on the same disk as your files does not count as a copy. "
                "Add another disk with `capsa target add DISK`."
            )
        if self.has_targets:
            return advise("Your targets lack the latest changes. Run `capsa target sync` while one is connected.")
        return advise(
            "Your files are on this computer only. Add a disk with `capsa target add DISK`, or a friend with "
            "`capsa invite`."
        )

    def explain(self, wanted: int) -> str:
        """Return a clause that tells the user how or when the missing copies will be made.

        `wanted` counts remote copies.
        """
        if self.is_shut_out:
            return "members refuse the missing copies"
        if not self.others and self.has_targets and not self.has_only_same_disk:
            return "'capsa target sync' updates your targets"
        if not self.others:
            return "stored on this computer only: add a destination with 'capsa target add DISK' or 'capsa invite'"
        if self.others < wanted:
            return self._advise_more_computers().text.removesuffix(".")
        if not self.is_serving:
            return "'capsa up' makes the missing copies"
        if self.online < wanted:
            return "the missing copies are made when more computers are online"
        return "sending copies is paused" if self.is_paused else "the node makes the missing copies"

    def explain_for_snapshot(self, wanted: int) -> str:
        """Like `explain`, for a backup whose files have their `wanted` copies, while its snapshot lacks some.

        A snapshot's metadata gets the default number of copies, whatever number the backup asks for.
        """
        if wanted >= self.default_copies:
            return self.explain(wanted)
        default = self.default_copies
        return f"the snapshot's metadata gets your default number of copies ({default}), and {self.explain(default)}"

    def _advise_more_computers(self) -> Advice:
        if self.has_one_owner:
            return advise(
                "the missing copies need more computers: add one with `capsa join --kit FILE`, "
                "or run `capsa copies {number}`.",
                number=self.others,
            )
        return advise(
            "the missing copies need more computers: run `capsa invite`, or `capsa copies {number}`.",
            number=self.others,
        )
