"""Move single blocks between nodes. Which ones, and why, is decided in `capsa.node.copies`.

`sender` sends and `fetcher` fetches them, in the order that `placement` gives; `arrivals` stores and sends those of a
running put, and `transfers` counts them all.

May use, of the packages beside it: `members`, `peers`, `state`.
"""
