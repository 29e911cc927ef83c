"""The data directory: its layout, its settings, its creation, and the connection to its node.

Start with `folder` and `settings`. Commands reach the node through `connection`, and `node_factory` assembles a node.
"""
