"""The messages between capsa's commands and the local node, over `control.sock`. `commands` lists them all.

docs/specifications/control-socket.md describes the socket itself.
"""
