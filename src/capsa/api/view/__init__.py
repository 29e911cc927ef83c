"""The view of files that the node's doors translate to: list, look up, open, write, copy, move and remove.

A `gateway_client` gives each request a view, within what the program's key (`access_keys`) allows; the `guard` decides that.
`files` names them as people type them, and at any time. `objects` names them to the byte, with labels, versions and
delete markers; `top_folders` are their buckets, and `uploads` take them in parts. The `drive` has them in
folders that programs make, by way of the `tree`, on which a mount stands, too.

May use, of the packages beside it: `backup`, `files`, `home`, `keystore`, `snapshots`.
"""
