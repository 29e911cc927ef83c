"""The servers workload: all nodes of one owner store, overwrite and remove the same few paths.

Meanwhile nodes lose their power or their network, stay away until their copies are replaced, and have wrong clocks.

What must hold, all checked in `simulation`:

- Nodes that reach each other agree: on the versions and their copies, and on what `status`, `verify` and `wait` report.
- Each file wants the same number of copies, whichever nodes answer.
- A node names exactly those computers as silent that it cannot reach.
- After healing, exactly the keys with a hidden version that no writer has seen are in conflict.
- After healing, all nodes are green, and none blames a disk.
"""
