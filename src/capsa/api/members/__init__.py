"""Members: the `roster`, invites, revocations, the network's secret and its leader."""
