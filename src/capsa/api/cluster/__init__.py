"""A cluster of nodes on this computer, for `capsa cluster`, `capsa demo` and `capsa.local_cluster`.

`layout` knows its files and `processes` runs one node. `control` starts, stops and removes nodes, and `status` asks
them. `temporary` is the cluster of a program, after which `reaper` cleans up if that program is killed.
"""
