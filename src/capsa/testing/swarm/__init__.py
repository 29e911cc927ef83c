"""Swarm testing: simulated runs of whole networks, generated from seeds and checked against invariants.

A seed determines a plan of actions and faults. A run executes the plan on a simulated cluster, heals all faults, and
compares the outcome with a model. A parameter called `home` is the name of a simulated computer.

Begin with `simulation`. These modules check the invariants of the default workload; each subpackage lists its own:

- `owners`, `ledger`: no read returns wrong bytes. On every device of an owner, acknowledged files can be read, and
  removed files stay removed.
- `promises`: acknowledged copies are durably on the disks. The sequence numbers of a device's catalog heads only grow.
- `checking`: no claimed or retained block is dropped, and counted copies exist, before and after healing. Forks are
  reported. Each index equals a rebuilt index.
- `simulation`: when a node is lost permanently, the others replace its copies (at the end of a fifth of the runs).
- `simulation`, `checking`, `ciphers`: no plaintext is sent or stored, and no key and nonce encrypt two plaintexts.
- `checking`, `results`, `command`: memory and tasks are bounded, every call ends, and a seed gives the same events
  each time.
"""
