"""The workload of memberships: people are invited, join, come back, and are revoked, amid troubles."""
