"""Support for `capsa demo`: running commands as subprocesses, the sample file, and the live display of the nodes."""
