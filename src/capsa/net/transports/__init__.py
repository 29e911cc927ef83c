"""The built-in transports, which carry a byte stream over TCP, WebSocket, HTTP, gRPC, QUIC or a Unix socket.

`table` lists them by URL scheme, and `tcp` is the one to read first. They share `stream` (for asyncio's sockets),
`queued` (for a library's own streams), `urls` and `proxies`. `plugins` loads the transports of other packages.
"""
