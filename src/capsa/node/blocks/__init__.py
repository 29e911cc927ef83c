"""Transfer blocks between nodes. `capsa.node.copies` decides which blocks to transfer.

`sender` uploads and `fetcher` downloads blocks, and `placement` ranks the nodes for both. `arrivals` stores and
forwards the blocks of a running put, `transfers` counts the traffic, and `pause` suspends background transfers.
"""
