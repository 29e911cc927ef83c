"""The pure decisions of replication. `capsa.node.copies` gathers their inputs and carries them out.

- `redundancy`: how many copies are wanted, and when one may be dropped. Begin here.
- `holder_status`: when the copies on a node count as lost. `cutoff`: whether this node is cut off instead.
- `placement`: on which nodes a block belongs. `plan`: which blocks to send now. `uplink`: whether holders forward them.
- `zones`: in how many zones a block must be. `overflow`: which hosts take data from one that runs full.
- `surplus`: which copies stay when a block has too many.
- `proofs`, `inventories`: how a node shows what it stores. `held_sizes`: how many bytes that is.
- `grades`: how well a claim is replicated on nodes. `locations`: what targets add to that.
- `outlook`: messages that explain what missing copies are waiting for.
- `repair_plan`: the steps of `verify` and `repair`. `reconciliation`: when an orphaned claim may be released.
- `offload`, `departure`: the rules and messages for files without a local copy, and for a node that leaves.
"""
