"""Messages between a home's commands and its node, over `control.sock`. `commands` has the table of all.

docs/specifications/control-socket.md documents each message.

May use, of the packages beside it: `bucket`, `catalog`, `copies`, `members`, `peers`.
"""
