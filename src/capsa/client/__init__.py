"""Put, get, list and remove files with the owner's keys, through the home's node.

`files` puts files, with what is in `puts`; `gets` fetches them, `removal` removes them, and `bins` restores them.
`contents` reads the catalog, `catalog` and `recording` write it. `copies` and `proving` count copies. `link` is the
connection to the node.
"""
