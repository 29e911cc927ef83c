"""Back up a folder once, and restore it. `capsa.api.schedule` says when, and with which settings.

Begin with `run`, which stores what has `settled` between two `hooks`; `ownership` keeps folders of one name apart.
`restore` makes a `choice` among the snapshots, and a `comparison` with what is on the disk. `mass_changes` notices
when most files go or change.

May use, of the packages beside it: `copies`, `files`, `home`, `keystore`, `snapshots`.
"""
