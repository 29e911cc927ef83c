"""Members: the `roster`, invites, revocations, the network's secret and its leader.

May use, of the packages beside it: `home`, `targets`.
"""
