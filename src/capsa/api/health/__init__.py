"""Health: the node's status, the `verdict` on the owner's files, figures for monitoring, and `doctor`."""
