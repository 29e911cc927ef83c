"""The data that an owner needs, and the claims that keep it.

Begin with `walk`, which defines what is needed. `count` grades it, `releases` checks that a release harms none of it,
`renewal` claims it again where a claim is missing, and `unneeded` finds the claims that keep nothing of it.

May use, of the packages beside it: `bin`, `catalog`, `copies`, `files`, `publications`, `puts`, `snapshots`.
"""
