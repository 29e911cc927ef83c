"""Run capsa's conformance tests on the transport: python check.py"""

import asyncio
import tempfile

from capsa_uds import UnixSocketTransport

from capsa.testing.transports import TRANSPORT_CHECKS

for check in TRANSPORT_CHECKS:
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(check(UnixSocketTransport(), f"uds://{folder}/test.sock"))
    print("passed:", check.__name__)
