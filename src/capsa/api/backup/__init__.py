"""Back up a folder once, and restore it. `capsa.api.schedule` says when, and with which settings.

Begin with `run`, which stores its `sources` between two `hooks`; `ownership` keeps folders of one name apart, and
`history_import` adds older states. `restore` and `restore_tar` follow a `restore_plan`, which makes a `choice` among
the snapshots; `comparison` looks at what is on the disk. `mass_changes` notices when most files go or change.

May use, of the packages beside it: `copies`, `files`, `home`, `keystore`, `snapshots`.
"""
