"""The rules by which an owner's servers act as one store (docs/design/how-it-works.md#quorum).

`hosts` decides who the servers are and what a majority of them is, and `requirement` which requests need one. `votes`
puts the commits of all servers into one order. `messages` and `faults` have what is sent, and what the owner is told.
"""
