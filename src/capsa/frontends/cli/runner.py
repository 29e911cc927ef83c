"""Run a command's coroutine: it can be interrupted at any moment, and the event loop prints no tracebacks."""

from __future__ import annotations

import asyncio
import errno
import gc
import logging
import os
from collections.abc import Coroutine
from typing import Any, Final

from capsa.frontends.cli.exits import interrupted_error
from capsa.platform.signals import on_stop
from capsa.platform.sockets import is_harmless

_RESOURCE_ERRORS: Final = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM})
_AGAIN_SECONDS: Final = 60.0

_log = logging.getLogger(__name__)


def run[T](work: Coroutine[None, None, T]) -> T:
    """Run a command's coroutine in a new event loop, and return its result.

    SIGINT, SIGTERM and SIGHUP cancel the coroutine, and `InterruptError` is raised after it has cleaned up. SIGHUP
    stays ignored under nohup(1).
    """
    # A command prints its own messages, so the log of a node that runs inside it is discarded.
    logging.getLogger("capsa").addHandler(logging.NullHandler())
    # Imported objects live until the exit, so the garbage collector need not scan them repeatedly.
    gc.freeze()
    return asyncio.run(_interruptible(work))


async def _interruptible[T](work: Coroutine[None, None, T]) -> T:
    # The signal handler of asyncio.run can miss a signal that arrives just before the loop starts to wait, until
    # something else wakes the loop. A handler that is registered with the loop always wakes it.
    task = asyncio.current_task()
    assert task is not None
    interrupted = False

    def interrupt(_: str) -> None:
        nonlocal interrupted
        interrupted = True
        task.cancel()

    LoopErrorHandler().install()
    stop_listening = on_stop(interrupt)
    try:
        return await work
    except asyncio.CancelledError:
        if interrupted:
            raise interrupted_error() from None
        raise
    finally:
        stop_listening()


def _is_for_another_loop(context: dict[str, Any]) -> bool:
    """Whether the event loop only reports that gRPC woke it for an event of another loop.

    All loops of a process share gRPC's queue of events. The loop that an event belongs to may be closed by now, or may
    have taken the event first. No event that anyone waits for is lost (https://github.com/grpc/grpc/issues/25364).
    """
    is_from_queue = "PollerCompletionQueue._handle_events" in context.get("message", "")
    return is_from_queue and isinstance(context.get("exception"), (RuntimeError, BlockingIOError))


class LoopErrorHandler:
    """An exception handler for the event loop that logs one line instead of a traceback.

    The output is kept short because cron mails whatever a command prints. A lack of file descriptors or memory is
    logged at most once a minute.
    """

    def __init__(self) -> None:
        self._said: dict[int, float] = {}

    def install(self) -> None:
        """Install this object as the exception handler of the running event loop."""
        asyncio.get_running_loop().set_exception_handler(self._take)

    def _take(self, loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        if is_harmless(context) or _is_for_another_loop(context):
            return
        error = context.get("exception")
        if not isinstance(error, OSError) or error.errno not in _RESOURCE_ERRORS:
            if os.environ.get("CAPSA_DEBUG"):
                loop.default_exception_handler(context)
            else:
                what = " ".join(f"{context.get('message')} ({error!r})".split())
                logging.getLogger("asyncio").error("internal error inside capsa: %s", what)
            return
        if loop.time() >= self._said.get(error.errno, 0.0):
            self._said[error.errno] = loop.time() + _AGAIN_SECONDS
            _log.warning("cannot accept connections for now: %s", os.strerror(error.errno))
