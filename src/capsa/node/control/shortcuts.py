"""Answer the control requests of clients in the node's own process, such as its S3 server, without the socket.

Such a client still has a connection, because the node ties the head lock and running puts to its session.
"""

from __future__ import annotations

from weakref import WeakValueDictionary

from capsa.core.control.commands import COMMIT_REQUESTS, PairSession
from capsa.core.messages import Done, Message
from capsa.errors import LostConnectionError
from capsa.net.rpc import Answer
from capsa.net.session import Handler, Session


class Shortcuts:
    """Passes requests to the handler of commands, both from the control socket and from within the process."""

    def __init__(self, handler: Handler) -> None:
        self._handler = handler
        self._own_ends = WeakValueDictionary[int, Session]()
        """The node's end of each paired connection, by the identity of the client's end."""

    async def handle(self, session: Session, message: Message, payload: memoryview) -> Answer:
        """Answer a request from the socket. `session` is the node's end of the connection."""
        if isinstance(message, PairSession):
            self._own_ends[message.session] = session
            return Done(), ()
        return await self._handler(session, message, payload)

    async def answer(self, session: Session, message: Message, payload: memoryview) -> Answer:
        """Answer a request from within the process. `session` is the client's end of the connection.

        The requests of a commit run in a task of the node's end, and all others in the caller's task.
        """
        if type(message) not in COMMIT_REQUESTS:
            return await self._handler(session, message, payload)
        if session.closed or (own_end := self._own_ends.get(id(session))) is None:
            raise LostConnectionError("The session ended before the request was sent.")
        return await own_end.handle_directly(session, message, payload)
