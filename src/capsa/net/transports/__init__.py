"""Transports: ordered bytes, both ways, over whatever carries them. `table` lists them by URL scheme; begin with `tcp`.

Some share `stream` (asyncio's sockets), `queued` (a library's own streams), `urls` and `proxies`.
Other packages add `plugins`.
"""
