"""Call the handler of an HTTP route in this process, without a server or a running node."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace

from capsa import AsyncClient
from capsa.frontends.http.operations import LOCAL, Call
from capsa.frontends.http.target_jobs import TargetJob, TargetJobs


def call_from_page(home, handler, *arguments):
    """Return what a handler answers to the web UI on the computer of a data directory.

    If the handler begins a job on a target, the finished job is returned instead.
    """

    async def call():
        async with AsyncClient(home) as client:
            tasks = asyncio.TaskGroup()
            state = SimpleNamespace(root=home, target_jobs=TargetJobs(tasks))
            request = SimpleNamespace(scope={LOCAL: lambda: True}, app=SimpleNamespace(state=state))
            try:
                async with tasks:
                    answer = await handler(Call(client, request, None), *arguments)
            except ExceptionGroup as group:
                raise group.exceptions[0] from None
            return state.target_jobs.jobs[answer.target] if isinstance(answer, TargetJob) else answer

    return asyncio.run(call())
