"""Targets: folders and buckets with a complete, encrypted copy of a computer's files.

`layout` names what is stored on one, `state` is the record that makes it recoverable, and `deletion` decides what may
go. `removals` finds what other computers have removed from the catalog that goes to a target. `record` tells
the owner's other computers which targets a computer uses. `skipped` words which of a target's files could not be used.
`pacing` decides how often a node updates a target. `corrections` counts its bad sectors.
`write_states` thins the states that the writes of programs leave.
`sidecars` is the format of parity, and `raid6` its arithmetic.
`sftp_location` parses the URL of a target on an SFTP server.
`typed_places` decides which kind of target a typed text means.

May use, of the packages beside it: `backup`, `bucket`, `catalog`, `control`, `files`, `text`.
"""
