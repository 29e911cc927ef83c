"""The deterministic simulator: real nodes run on virtual time, with simulated disks and networks, from one seed."""
