"""The address, tokens and login links of the node's HTTP server (`endpoint`), and its TLS `certificates`.

`browser` opens a login link.

May use, of the packages beside it: `home`.
"""
