"""The read-only FUSE mount of `capsa.api.mount`. `session` mounts and unmounts, and `operations` has the callbacks."""
