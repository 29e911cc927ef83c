"""Replication: maintain the wanted number of copies of every block.

The decisions are made in `capsa.core.copies`, and `stack` wires these modules together. `survey` finds the holders of
blocks by asking for proofs of storage. `copy_sender` chooses receivers, uploads blocks and collects receipts. The
background jobs build on these two, and only select the claim parts to work on:

- `replicator` copies this node's own blocks, after a put or after `audit` has found a loss.
- `orphans` repairs blocks whose owner's node is gone.
- `last_copies` adds a copy of blocks whose holders will soon all be offline.
- `rebalancer` moves other owners' blocks off this node, and `offload` drops the local copies of this node's own blocks.
  Only these two jobs delete anything. `overflow` uses both to hand data to the owner's emptier hosts, and
  `surplus` uses the first to delete the copies that a cluster has too many of.
- `zones` finds the blocks whose copies are in too few zones, for `replicator`.

`inventories` compares checksums to find accidental losses, `damage` subtracts known losses from the copy counts, and
`releases` tells holders about released claims. `claim_recovery` rebuilds the copy records after the data directory was
restored from a backup. This node also takes over the claims of its owner's revoked computers: `inheritance_search`
finds them, `inheritance` tracks their copies, and `shared_repair` divides their repair among the servers of a cluster.
`census` monitors the claims of the owner's other computers. `last_count` stores the result of the last comparison of
all these claims with the catalog.
"""
