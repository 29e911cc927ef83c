"""Control messages that reconfigure the running node: port forwarding, members' addresses, limits and pausing."""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from msgspec import Meta

from capsa.core.control.status import ContactLine
from capsa.core.members.statements import ADDRESSES_MAX, Address
from capsa.core.messages import Count, Message, Request, Text
from capsa.core.pause import PauseReason

HOST_LENGTH_MAX: Final = 240
"""The maximum length of a host name, chosen so that it fits into an address with a scheme and a port."""
PAUSE_SECONDS_MAX: Final = 24 * 3600
_CONTACTS_MAX: Final = 16
Percent: TypeAlias = Annotated[int, Meta(ge=0, le=100)]


class SetRouter(Request["RouterSet"], frozen=True, array_like=True):
    """Turn port forwarding on the current router on or off, or set the node's public host name.

    A field that is None changes nothing. The node starts a new attempt to map its port, and replies with `RouterSet` at
    once.
    """

    code = 260
    map_port: bool | None = None
    host: Annotated[str, Meta(max_length=HOST_LENGTH_MAX)] | None = None


class RouterSet(Message, frozen=True, array_like=True):
    """The reply to `SetRouter`: the identity of the router that may forward the port, or empty.

    The sender stores it.
    """

    code = 261
    allowed: Text


class DescribeRouter(Request["RouterReport"], frozen=True, array_like=True):
    """Ask the local node for the state of port forwarding."""

    code = 262
    wait: bool = False
    """Whether to wait a few seconds for a running port mapping attempt to finish."""


class RouterReport(Message, frozen=True, array_like=True):
    """The node's public addresses and host name, and the state of port forwarding with an explanation and advice.

    The texts come from `capsa.core.peers.port_mapping`.
    """

    code = 263
    addresses: Annotated[tuple[Address, ...], Meta(max_length=ADDRESSES_MAX)]
    host: Text
    state: Text
    sentence: Text
    advice: Text


class DialContacts(Request["ContactsDialled"], frozen=True, array_like=True):
    """Tell the local node to dial the nodes on a contact card and remember them."""

    code = 264
    contacts: Annotated[tuple[ContactLine, ...], Meta(max_length=_CONTACTS_MAX)]


class ContactsDialled(Message, frozen=True, array_like=True):
    """The names of the members whose nodes answered."""

    code = 265
    reached: Annotated[tuple[Text, ...], Meta(max_length=_CONTACTS_MAX)]


class Adjust(Request["Adjusted"], frozen=True, array_like=True):
    """Change the running node's limits, or pause it. A field that is None changes nothing."""

    code = 266
    capacity: Count | None = None
    """The maximum number of bytes to store for other members."""
    limit_upload: Count | None = None
    """The upload limit in bytes per second; 0 for no limit."""
    pause_seconds: Annotated[float, Meta(ge=0, le=PAUSE_SECONDS_MAX)] | None = None
    """How long to pause the node. The value 0 resumes, and also overrides an automatic pause."""
    pause_on_metered: bool | None = None
    pause_on_battery: Percent | None = None


class Adjusted(Message, frozen=True, array_like=True):
    """The reply to `Adjust`: whether and why the node is paused, and its rules for pausing automatically."""

    code = 267
    paused_until: Count
    """The Unix time at which a manual pause ends; 0 if there is none."""
    pause_reason: PauseReason | None = None
    pause_on_metered: bool = False
    pause_on_battery: Percent = 0
    spares_backups: bool = False
    """Whether scheduled backups run in spite of the automatic pause, because they use no network."""
