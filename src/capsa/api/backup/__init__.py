"""Back up a folder once. `capsa.api.schedule` says when, and with which settings.

Begin with `pipeline`, whose stages are `changes`, `upload`, `deletions` and `upkeep`. `run` carries out an `request` by
running it between two `hooks`. `ownership` keeps folders of one name apart, `history_import` adds older states, and
`mass_changes` notices when most files go or change. `overlaps` keeps backups and the folders of programs apart.
`progress` tells other processes how far a run is. `targets` updates the targets after a run, and `target_bins`
empties their bins.

May use, of the packages beside it: `copies`, `files`, `home`, `keystore`, `snapshots`, `targets`.
"""
