"""Members: the signed `statements`, and the `roster` that follows from them; invites, revocations, the leader.

May use, of the packages beside it: `text`.
"""
