"""The swarm: runs of whole networks, drawn from seeds, and checked against invariants.

Begin with `life`. What must hold in every run of files, and where it is checked (`members`, `snapshots` and
`years` list their own):

- `owners`, `ledger`: no read returns wrong bytes. At every device of an owner, what was acknowledged reads back, and
  what was removed stays removed.
- `promises`: at acknowledgement the copies are on the disks, beyond any power failure. Each device's heads only grow.
- `checking`: nothing that is claimed or retained is dropped, and copies that count exist, before and after healing.
  Forks are reported. Each index equals a rebuilt one.
- `leaving`: when a node is gone for good, the others make up for its copies (at the end of a fifth of the runs).
- `life`, `checking`, `ciphers`: no plaintext is on a wire or a disk, and no key and nonce encrypt two plaintexts.
- `checking`, `accounts`, `campaign`: memory and tasks are bounded, every call ends, and a seed gives the same events
  each time.
"""
