"""A home: its `folder` and `settings`. `create` one, open a `connection` to its node, or see `node_factory`.

May use, of the packages beside it: none.
"""
