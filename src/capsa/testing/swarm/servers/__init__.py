"""The servers workload: all nodes of one owner store, overwrite and remove the same few paths.

Meanwhile nodes lose their power or their network, stay away until their copies are replaced, and have wrong clocks.
Their disks hang or crawl, and they are stopped cleanly.

`simulation` checks these invariants:

- Nodes that reach each other agree on the versions and their copies, and on what `status`, `verify` and `wait` report.
- Each file wants the same number of copies, whichever nodes answer.
- A node reports exactly those computers as not answering that it cannot reach.
- While a healthy node is within reach, a write ends in time, and has a copy on as many healthy nodes as it wants.
- A node whose disk hangs or crawls never reads the state from before a write that it was connected for.
- In an eighth of the runs, a `shared_key` is removed, and no node that has confirmed this accepts it again.
- After healing, exactly the paths with a superseded version that no later writer has seen are in conflict.
- After healing, the health status is green on all nodes, and none reports a disk failure.

In half of the runs, the nodes then become servers with a `quorum`. Rival `programs` use counters, locks, uploads
and plain writes on any host, and each name must behave like one register.
An eighth of the runs continue with `growth` instead: hosts run full and are added, and no deletion may cost a block a
copy (`deletions`). In another eighth, servers stay away, are added and are replaced, and must delete all `surplus`
copies. The last quarter continues with `lifecycle` rules and wrong clocks: nothing may expire early or
while it is retained, and what is due must expire while one host is lost (`expiries`). A quarter of these runs end with
a year of `churn`, in which the stored bytes must follow the live data, and nothing may return with an old disk.
"""
