"""Move an owner to another network, with the same keys and blocks: by `joining` a friend, or by `going_alone`.

Both end in `change`, which stops the node and runs the `conversion`. `obstacles` has the refusals.

May use, of the packages beside it: `copies`, `home`, `members`, `snapshots`, `targets`.
"""
