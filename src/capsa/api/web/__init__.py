"""The address, tokens and login links of the node's HTTP server (`endpoint`), and its TLS `certificates`.

`browser` opens a login link.
"""
