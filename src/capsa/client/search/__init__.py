"""The index of all names that the catalog has or had, on the home's disk: made, brought up to date, and read.

May use, of the packages beside it: `bin`, `catalog`, `copies`, `files`, `listings`.
"""
