"""Recovery: open a store, and make its index agree with the segments on the disk."""
