"""The fifth stage of a backup: change the owner's catalog, in transactions that each sign one new catalog head.

- `recorder` runs the transactions, and `changes` decides what happens to each path.
- `writer` commits puts, `queue` and `group` commit concurrent writes together, and `removal` removes versions.
- `unclaimed` sends and claims the blocks of a group's files, within the limits of `budgets`.
- `folds`, `forks` and `salvage` merge the entries of other catalogs into this computer's catalog.
- `holders` decides whether a write that promises a copy outside this computer may proceed.
"""
