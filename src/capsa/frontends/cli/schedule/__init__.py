"""What commands do to make a schedule work: the `dialogue` with the user, and installing the node's `service`."""
