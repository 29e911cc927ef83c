"""Move an owner to another network without rewriting a block: by `joining` a friend, or by `going_alone`.

Both end in `change`, which stops the node and runs the `conversion`. `obstacles` has the refusals.
"""
