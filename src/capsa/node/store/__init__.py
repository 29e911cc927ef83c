"""The upkeep and the limits of this node's store. The store itself is in `capsa.stores`.

- Deleting: `collector` frees unclaimed blocks, `former_members` ends the claims of revoked owners.
- Damage: `scrubber` finds it, `block_repair` repairs it, `refill` fetches all that a lost store had.
- A store in a bucket: `outages` takes the node offline while that is down, and `network_state` keeps the members and
  heads there.
- Limits: `owner_limits` refuses blocks, and `page_allowance` takes catalog pages in spite of that.
"""
