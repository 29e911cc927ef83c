"""Targets: `directory` makes a bucket of a folder, `contents` reads and writes a target's descriptor, `states`
authenticates its states, and `store` is the store of one computer on it. With `tier`, the home's own store counts
blocks that are only on a target.
`parity` writes sidecars and spare states, and `correction` repairs what is read with the sidecars.
`connections` has the interface of targets on servers, and closes idle connections.

May use, of the packages beside it: `bucket`, `recovery`, `tables`, `wrappers`.
"""
