"""Start the backup jobs when they are due. What a backup does is in `capsa.api.backup`.

`supervisor` runs beside the node, and starts a `scheduler` for the jobs in `capsa.toml`. The scheduler starts `run` in
a child process for each job that is due. It learns of `changes` in watched folders from `watcher`, another child
process. A running node of the previous release starts `run` and `watcher` by these names.
"""
