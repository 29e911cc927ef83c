"""Drills: test restores that check whether the files could be recovered without this computer.

`run` runs a drill, and `record` stores the results. `unattended` is the automatic drill, which `capsa.api.chores`
starts.
"""
