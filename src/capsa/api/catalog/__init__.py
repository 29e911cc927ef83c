"""The catalog: a `lookup` of one key, a `listing` of many, and the `gaps` that unreadable parts of it leave.

May use, of the packages beside it: `home`, `publications`.
"""
