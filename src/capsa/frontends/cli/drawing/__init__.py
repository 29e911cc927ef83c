"""What a terminal shows while a command works: the progress of transfers, and the network live.

Drawn without rich, which adds 45 ms of CPU time to each command that draws (this: 3 ms), takes nine times as long for
each drawing, and leaves pieces behind when a window becomes narrower.
"""
