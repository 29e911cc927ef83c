"""Modules under the names that earlier releases used. Each one only forwards to today's module.

This folder is on the search path (`__path__`) of the package `capsa`, and its subfolder `api` is on that of
`capsa.api`. So Python finds `capsa.seams` in `compat/seams.py`, both for `import` and for `python -m`, and looks here
only for a name that it has not found in the usual place. Nothing in capsa imports these modules.

A module needs a forwarder here when it is moved, and either its name is public or a released node starts it by name.
Such a node keeps running after an upgrade until it is restarted, but its child processes run the new code.
"""
