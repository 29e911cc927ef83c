"""Snapshots of an owner's folders.

Begin with `maker`. It writes one of the `listings`, claims the versions in it, and has `recorder` put the snapshot's
file into the catalog. `lookup` reads snapshots; `forget` frees what only they show; `revival` undoes that.
`pages` reads many listings together, and `earlier_versions` thins out the catalog's history with the snapshots.
`settings` keeps a computer's schedule in a file of the same kind. Watched folders have `checkpoints` between snapshots.

May use, of the packages beside it: `bin`, `catalog`, `copies`, `files`, `needs`, `puts`.
"""
