"""A home: its `folder` and `settings`; `create` one, open a `connection` to its node, or run that."""
