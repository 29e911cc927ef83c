"""Keep every block at its number of copies. `capsa.core.copies` decides; `stack` puts these modules together.

`survey` finds out who holds blocks, by proof. `copy_sender` chooses receivers, sends, and collects receipts. The jobs
use these two, and only say which claim parts are due, and why:

- `replicator`: this home's own, when they are put or under-replicated; `audit` finds the losses.
- `orphans`: those whose home is gone. `last_copies`: those whose other holders are about to be asleep.
- `rebalancer`: others' that are to leave this node. `offload`: this home's own that are to. Only these two delete.

`inventories` compares sums to find honest losses, `releases` tells holders of ended claims, and `claim_recovery`
counts the parts that a home from a backup gets back. The parts of the owner's revoked computers are this home's own,
too: `inheritance_search` finds them, and `inheritance` counts them. `census` watches those of all other computers.
`last_count` remembers what a command found when it compared all these claims with the catalog.

May use, of the packages beside it: `blocks`, `peers`, `state`.
"""
