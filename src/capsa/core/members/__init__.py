"""Members: the signed `statements`, and the `roster` that follows from them; invites, revocations, the leader."""
