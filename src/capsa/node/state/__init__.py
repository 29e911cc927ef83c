"""The node's SQLite database, `state.db`, with the data that cannot be rebuilt from the block store or from peers.

`tables` opens the database, and gives access to the tables of the other modules. `pieces` is a separate database with
the commands' deduplication cache. That cache and the fingerprints of files both use `buffered_table`.
"""
