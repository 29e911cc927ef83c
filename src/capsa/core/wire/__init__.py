"""Bytes on a connection: a message in its `envelope`, cut into `frames`, encrypted as `records`."""
