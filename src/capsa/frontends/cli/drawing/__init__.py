"""Live terminal displays: the progress bars of transfers, and the dashboard of `capsa top`.

The library rich is not used. It adds 45 ms of CPU time to each command that draws (this package adds 3 ms), takes nine
times as long for each redraw, and leaves fragments behind when the window becomes narrower.
"""
