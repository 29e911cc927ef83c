"""Decisions about copies. `capsa.node.copies` gathers the facts and carries them out.

- `redundancy`: how many copies are wanted, and when one may be dropped. Begin here.
- `holder_status`: when the copies on a node are lost; `cutoff`: when it is rather this node that is cut off.
- `placement`: on which nodes a block belongs; `plan`: which block goes to which node now; `uplink`: by which way.
- `proofs`, `inventories`: how a node shows what it holds; `held_sizes`: how much that is.
- `grades`: how well a claim is kept by the nodes; `locations`: what targets add to that.
- `outlook`: what missing copies wait for, as messages say it.
- `offload`, `departure`: the rules and messages for a home without its own copy, and for a node that leaves.

May use, of the packages beside it: `files`, `members`, `peers`.
"""
