"""The fifth stage: change the owner's catalog. Every change is one transaction of the `recorder`, with one new head.

`changes` decides key by key, for the puts of `writer` and for the writes of programs, which wait in a `queue` for their
`group`. `removal` removes versions. `folds`, `forks` and `salvage` take over the entries of other catalogs.
`holders` decides whether a write that promises a copy outside this computer may go on.

May use, of the packages beside it: `catalog`, `claim`, `copies`, `scan`.
"""
