"""`Peer`, which connects all programs that share a secret to each other, in a full mesh.

`peer` is what applications use. Below it, `membership` finds the other peers and stays connected to them. Messages go
from an `outbox` to an `inbox`, encoded as `values`. Larger payloads travel in `streams`.
"""
