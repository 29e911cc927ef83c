"""The messages between capsa's commands and the local node, over `control.sock`.

docs/specifications/control-socket.md describes the socket itself.
"""
