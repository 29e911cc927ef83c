"""Answer the home's own commands: `server` hands each request to the module of its subject.

May use, of the packages beside it: `blocks`, `copies`, `members`, `state`, `store`, `targets`.
"""
