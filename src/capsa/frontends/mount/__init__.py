"""The mount: `capsa.api.mount` for FUSE. `session` mounts and unmounts, and `operations` answers the kernel."""
