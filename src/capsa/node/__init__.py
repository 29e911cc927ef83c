"""The node: store and serve blocks for others, gossip, and make the missing copies of its owner's files.

Begin with `app`. It opens the `storage`, gives every component the same `context`, and builds three stacks, each on
those before it:

- `peer_stack`: sessions with other nodes (`peers`), who they are (`members`), and `gossip`
- `copies.stack`: which copies to make or drop (`copies`), and how single `blocks` travel
- `maintenance`: the limits and the upkeep of this node's `store`

Beside them, `targets` keeps copies on disks and in buckets.

Two tables of handlers lead into these: `peer_handlers` for other nodes, `control` for the owner's commands. `state` has
the tables of `state.db`, `periodic` the loop of background jobs, `observer` what goes into the event log.
"""
