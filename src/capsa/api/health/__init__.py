"""Health: the node's `status`, the `verdict` on the owner's files, `figures` for monitoring, and `doctor`.

These ask the node; `capsa.core.health` judges its replies.

May use, of the packages beside it: `catalog`, `home`, `keystore`, `members`, `schedule`.
"""
