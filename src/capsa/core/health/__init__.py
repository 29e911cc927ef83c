"""Compute the health `status` from the safety of the owner's `files` and the `diagnosis` of the node.

`alarms` decides when the owner is alerted, and `event_log` what the node logs.

`files` decides how safe the files are, `targets` what each target has of them, and `sentences` words the result.
`totals` adds up the figures of the owner's computers. `parity` reports the bad sectors of targets, and `fat32` the
limit of that file system. `desertion` decides when to offer going on without the other members, and `departures`
reports the members who have left.
"""
