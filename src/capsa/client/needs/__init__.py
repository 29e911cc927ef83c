"""The data that an owner needs, and the claims that keep it.

Begin with `walk`, which defines what is needed. `count` grades it, and `missing` names what cannot be restored.
`releases` checks that a release harms none of it, and `unneeded` finds the claims that keep nothing of it. `offload`
frees this computer of its own copy. `inherited` finds the data of revoked computers that has no claim here.
"""
