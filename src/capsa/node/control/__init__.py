"""Handle the requests of local commands. `server` dispatches each request to the module for its subject.

May use, of the packages beside it: `blocks`, `copies`, `members`, `peers`, `state`, `store`, `targets`.
"""
