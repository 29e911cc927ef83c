"""The workload of snapshots: an owner's devices make and forget them at once, amid the troubles of machines."""
