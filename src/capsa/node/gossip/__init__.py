"""What nodes spread among all members: `gossiper` exchanges the signed values.

The others act on some of these: the `features` of each node, the `rotation` of the secret, the `succession` of leaders,
and `publications`.

May use, of the packages beside it: `members`, `peers`.
"""
